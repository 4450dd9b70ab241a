# shellcheck shell=sh
# inputs: ARCHIVE PROGRAMS
# unpack: links the programs of ARCHIVE into the working folder. They lie in `unpacked` below PROGRAMS, which the caller deletes.
unpacked=
unpack() {
  unpacked=$(mktemp -d "$PROGRAMS/etcd-ha.XXXXXXXXXX")
  tar -xzf "$ARCHIVE" -C "$unpacked" --no-same-owner
  for program in "$unpacked"/*/etcd "$unpacked"/*/etcd[cu]tl; do chmod u+x "$program"; ln -s "$program" .; done
}
