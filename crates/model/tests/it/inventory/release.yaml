cluster: prod
release:
  url: ftp://mirror.example/etcd.tar.gz
  archive: ./etcd-{arhc}.tar.gz
  binaries: ./bin
  sha256: { amd64: abc, x86: def }
hosts:
  - { name: node01, address: 10.0.0.1 }
  - { name: node02, address: 10.0.0.2 }
  - { name: node03, address: 10.0.0.3 }
