# shellcheck shell=sh

# Prints the path of the active policy's `file_contexts`. Its other lists have that name with a suffix.
file_contexts() {
  echo "/etc/selinux/$(sed -n 's/^[[:space:]]*SELINUXTYPE=[[:space:]]*\([^[:space:]]*\).*/\1/p' /etc/selinux/config 2>/dev/null)/contexts/files/file_contexts"
}

# path_in_policy FILE_CONTEXTS FOLDER: prints the path that a rule for the folder must name, after the policy's equivalence rules.
# It fails if an equivalence rule names the folder itself, since a rule would then relabel the whole other folder.
path_in_policy() (
  path=$2
  for list in "$1.subs" "$1.subs_dist"; do
    [ -r "$list" ] || continue
    given=$path
    while read -r alias original; do
      case $given in "$alias") exit 1;; "${alias:-#}"/*) path=${original%/}${given#"$alias"};; esac
    done <"$list"
  done
  printf '%s\n' "$path"
)
