# shellcheck shell=bash
# `bench users`, which tests/lab/bench includes.

# declare_clients PASSWORDS: writes an inventory with 200 clients, of which so many have a password.
declare_clients() {
  local number password
  { cat "$WORK/plain.yaml"; echo "auth: { enabled: true }"; echo "clients:"; } >"$WORK/bench.yaml"
  for number in $(seq 200); do
    password=
    if [ "$number" -le "$1" ]; then password=", password: { file: password }"; fi
    echo "  app$number: { write: [/app$number/], read: [/shared/]$password }" >>"$WORK/bench.yaml"
  done
}

users() {
  local ours theirs passwords
  cluster 3
  cp "$WORK/bench.yaml" "$WORK/plain.yaml"
  echo of-the-lab >"$WORK/password"
  for passwords in 0 20 200; do
    ours=() theirs=()
    for _ in $(seq "$1"); do
      cp "$WORK/plain.yaml" "$WORK/bench.yaml"
      took ha deploy >/dev/null
      theirs+=("$(took ha deploy)")
      declare_clients "$passwords"
      took ha deploy >/dev/null
      ours+=("$(took ha deploy)")
      grep -q 'is up to date' "$WORK/out"
    done
    row "200 clients, $passwords with a password" "${ours[@]}" -- "${theirs[@]}"
  done
}
