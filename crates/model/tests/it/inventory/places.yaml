cluster: prod
hosts:
  - { name: n1, address: 10.0.0.1, paths: { data: /var/lib } }
  - { name: n2, address: 10.0.0.2, paths: { data: /etc/etcd } }
  - { name: n3, address: 10.0.0.3, paths: { install: /srv/etcd, data: /srv/etcd/releases/data } }
  - { name: n4, address: 10.0.0.4, paths: { config: /var/lib/etcd/config } }
  - { name: n5, address: 10.0.0.5, paths: { data: /tmp/etcd } }
  - { name: n6, address: 10.0.0.6, paths: { data: /etc/etcd/generations/data } }
  - { name: n7, address: 10.0.0.7, paths: { bin: /etc/etcd } }
