cluster: prod
paths: { install: opt/etcd, config: "/etc/$(reboot)", data: /var/../etcd, bin: /usr/local/../bin }
hosts:
  - { name: node01, address: 10.0.0.1, paths: { data: "/x'; rm -rf /" } }
  - { name: node02, address: 10.0.0.2, paths: { data: / } }
  - { name: node03, address: 10.0.0.3, paths: { data: "/a b" } }
