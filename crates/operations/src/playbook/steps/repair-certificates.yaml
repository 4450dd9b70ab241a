# How `etcd-ha repair` renews the certificate with which it asks the members.
name: repair-certificates
plays:
  - name: Renew the certificates
    hosts: controller
    tasks:
      - certificates: { admin: true }
