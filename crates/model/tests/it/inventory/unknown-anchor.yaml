cluster: prod
hosts:
  - *node
