# `deploy` on a cluster of kubeadm, which keeps the members' settings, version and certificates.
name: deploy-job
plays:
  - name: Check the hosts
    tasks: [check_backup_job]

  - name: Schedule backups
    tasks: [schedule_backups]

  - name: Check health
    hosts: controller
    tasks: [health]
