# Like patch.yaml, for hosts that also run Patroni: etcd-ha playbook run patch-patroni.yaml
# The hosts need curl. Adjust the URL of Patroni's API, and the path of its configuration.
name: patch-patroni
plays:
  - name: Check health first
    hosts: controller
    tasks: [health]

  - name: Patch and reboot
    mode: rolling
    before:
      # Without a member that streams and may be promoted, another one would become the primary without the last writes.
      # The primary's API lists its standbys as JSON; each `.` in the pattern stands for a quote. With Citus, use `cut -f 3`.
      - title: Switch the primary to another host
        command:
          argv: [sh, -ec, 'systemctl is-active --quiet patroni || exit 0;
                 curl -fsS -o /dev/null "$0/patroni";
                 curl -fs -o /dev/null "$0/primary" || exit 0;
                 export PATRONICTL_CONFIG_FILE=/etc/patroni/config.yml;
                 has_successor() {
                   for member in $(patronictl list -f tsv | grep -v -e nofailover -e "failover_priority.*: 0" | cut -f 2); do
                     if curl -fsS "$0/patroni" | grep -q "application_name.: .$member.,[^}]*state.: .streaming"; then return 0; fi;
                   done;
                   return 1;
                 };
                 until has_successor; do sleep 1; done;
                 patronictl switchover --force;
                 until curl -fs -o /dev/null "$0/replica"; do sleep 1; done',
                 "http://{{ host.address }}:8008"]
          timeout: 5m
    after:
      - title: Wait until PostgreSQL has caught up
        command:
          argv: [sh, -ec, 'systemctl is-enabled --quiet patroni || exit 0;
                 until curl -fs -o /dev/null "$0/replica?lag=1MB" || curl -fs -o /dev/null "$0/primary"; do sleep 1; done',
                 "http://{{ host.address }}:8008"]
          timeout: 10m
    tasks:
      # Without that option, apt only warns of a mirror that it cannot reach.
      - command: { argv: [apt-get, -o, "APT::Update::Error-Mode=any", update], timeout: 10m }
      - command:
          # With NEEDRESTART_MODE=l, needrestart only lists the services that need a restart.
          argv: [env, DEBIAN_FRONTEND=noninteractive, NEEDRESTART_MODE=l, apt-get, --yes, --with-new-pkgs,
                 -o, "Dpkg::Options::=--force-confold", upgrade]
          timeout: 1h
      - reboot: { if_required: true }

  - name: Check health
    hosts: controller
    tasks: [health]
