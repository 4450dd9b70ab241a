cluster: prod
cluster: test
etcd:
  settings:
    heartbeat-interval: 100
    heartbeat-interval: 200
hosts:
  - name: node01
    address: 10.0.0.1
    name: node02
