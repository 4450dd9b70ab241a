name: mine
plays:
  - name: Names
    tasks:
      - strat
      - stage-config
      - reboot_the_moon
      - größer
      - strat: {}
      - start: {}
        restart: {}
      - start:
        restart:
      - title: Only a title
      - [start]
      - move_leadership
  - name: Parameters
    tasks:
      - start: { now: true }
      - restart: { alway: true }
      - restart: { always: sure }
      - health: { now: true }
      - command: echo
      - command: {}
      - command
      - command: { argv: echo }
      - command: { argv: [] }
      - command: { argv: [echo, null] }
      - command: { argv: [echo], unless: [] }
      - command: { argv: [echo], on: moon }
      - command: { argv: [echo, '{{ hots.name }}'] }
      - command: { argv: [echo, '{{ host.name'] }
      - copy: { src: a, dest: b, mode: rw }
      - copy: { src: a, dest: b, owner: 'a b' }
      - copy: { src: a }
      - systemd: { unit: a, state: up }
      - systemd: { unit: a }
      - systemd: { unit: 'etc*', state: stopped }
      - systemd: { unit: /etc/systemd/system/etcd.service, state: stopped }
      - systemd: { unit: '{{ paths.data }}', state: stopped }
      - systemd: { unit: a b, state: stopped }
      - wait_for
      - wait_for: {}
      - wait_for: { port: 70000 }
