# How `etcd-ha repair` gives a host the rules that it has missed or lost.
name: repair-firewall
plays:
  - name: Open the ports
    hosts: controller
    tasks: [firewall]
