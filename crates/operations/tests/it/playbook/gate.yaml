name: mine
plays:
  - name: Parallel
    tasks:
      - systemd: { unit: etcd, state: restarted }
      - command: { argv: [systemctl, stop, etcd] }
      - command: { argv: [sh, -c, 'sleep 1; systemctl kill "etc*"'] }
  - name: In sequence
    mode: sequence
    tasks: [{ systemd: { unit: etcd.service, state: started } }]
