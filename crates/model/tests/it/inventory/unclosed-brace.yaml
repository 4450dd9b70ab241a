cluster: prod
hosts: [ { name: node01
