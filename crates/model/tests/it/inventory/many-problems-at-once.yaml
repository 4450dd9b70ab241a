clustr: prod
etcd:
  version: 3.5.1
  settings:
    election-timout: 1000
    data-dir: /var/lib/etcd
  client_port: 2380
ssh:
  user: "ops; rm -rf /"
  port: ssh
hosts:
  - name: node01
    adress: 10.0.0.1
  - name: node 02
    address: 10.0.0.300
  - name: node01
    address: 10.0.0.3
  - address: 10.0.0.3
