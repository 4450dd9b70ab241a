cluster: prod
etcd:
  version: 3.6.14
  client_port: 2379
  client-port: 12379
  settings:
    quota-backend-bytes: 8G
    max-wals: 5
    ETCD_MAX_WALS: 6
pki: { renew_before: 1M, ca_lifetime: 3650 }
paths: { data: /data/../etcd }
hosts: [ops@a, "b:22", 10.0.0.3/24]
