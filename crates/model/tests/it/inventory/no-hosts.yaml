cluster: prod
hosts: []
