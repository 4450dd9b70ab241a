# only
  # comments
