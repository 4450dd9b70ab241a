name: mine
plays:
  - name: Unknown key
    taks: [start]
  - name: No list
    tasks: start
  - name: No tasks
    tasks: []
  - mode: rolling
  - name: Unknown mode
    mode: serial
    tasks: [start]
  - name: Hosts as a mapping
    hosts: { all: true }
    tasks: [start]
  - name: No hosts
    hosts: []
    tasks: [start]
  - name: All hosts and another one
    hosts: [node01, all]
    tasks: [start]
  - name: A host and the controller
    hosts: [controller, node01]
    tasks: [start]
  - name: A host twice
    hosts: [node01, node01]
    tasks: [start]
  - name: No values
    hosts:
    mode:
    tasks: [start]
  - name: The controller has no mode
    hosts: controller
    mode: rolling
    tasks: [health]
  - name: Task of the controller
    tasks: [start, health]
  - name: Task of the hosts
    hosts: controller
    tasks: [health, start]
  - name: Hooks in a parallel play
    tasks: [start]
    before: [{ command: { argv: [drain] } }]
  - name: Hooks on the controller
    hosts: controller
    tasks: [health]
    after: [preflight]
  - name: Task of the controller in a hook
    mode: rolling
    tasks: [start]
    after: [health]
