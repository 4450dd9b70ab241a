cluster: prod
hosts:
  -
  - [10.0.0.1]
