# Installs the updates of Debian or Ubuntu, one host at a time: etcd-ha playbook run patch.yaml
# On Fedora or RHEL, replace both commands with: { argv: [dnf, --assumeyes, upgrade], timeout: 1h }
name: patch
plays:
  - name: Check health first
    hosts: controller
    tasks: [health]

  - name: Patch and reboot
    mode: rolling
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
