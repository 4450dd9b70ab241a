# shellcheck shell=sh
# inputs: CLUSTER FOLDER_LIST JOB SPEC_FILE
# Functions for the folders in which a member has kept the backups of CLUSTER. Their paths have no spaces, quotes or commas.

# A user who controls a folder above the job could otherwise point to backups of their own.
print_job() (cd -P "$JOB" && [ -O . ] && [ -O run.sh ] && cat run.sh)

# Prints the folders that the job in JOB, the specs in SPEC_FILE and the list FOLDER_LIST name, with repetitions.
known_folders() {
  cat "$FOLDER_LIST" 2>/dev/null || :
  { print_job || :; cat "$SPEC_FILE" || :; } 2>/dev/null | tr -d "\"'" | tr , '\n' | while IFS= read -r entry; do
    case $entry in FOLDER=/*|member_folder:/*) printf '/%s\n' "${entry#*/}";; esac
  done
}

# Copies the folders from stdin to stdout, once each, unless they are known to have no backup.
with_backups() {
  sort -u | while IFS= read -r candidate; do
    set -- "$candidate/$CLUSTER"-*.db*
    if [ -e "$1" ] || { [ -d "$candidate" ] && [ ! -r "$candidate" ]; }; then printf '%s\n' "$candidate"; fi
  done
}
