cluster: prod   # a : comment
pki: { subject: { organization: A B, state: "C: D" } }
hosts:
  - a
  - b​
