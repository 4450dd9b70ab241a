# shellcheck shell=sh
# inputs: DELIMITER
# Ways to print facts, besides `v KEY VALUE` for a single one.

# print_section KEY COMMAND...: prints the output of a command between two lines with DELIMITER, which no file can contain.
print_section() {
  printf 'section %s %s\n' "$1" "$DELIMITER"
  shift
  "$@" 2>/dev/null || :
  printf '\n%s\n' "$DELIMITER"
}

# with_lines TEXT COMMAND...: runs a command with each line of a text as a further argument.
with_lines() {
  argument_lines=$1 saved_ifs=$IFS
  shift
  # shellcheck disable=SC2086
  { IFS=$NEWLINE; set -f; set -- "$@" $argument_lines; set +f; IFS=$saved_ifs; }
  "$@"
}

queued_files=

# queue_file KIND KEY FILE: announces a file, whose content `print_queued_files` prints later. With the KIND `file`, the content
# becomes one fact; with `lines`, each line becomes one.
queue_file() {
  case $3 in *"$NEWLINE"*) return 0;; esac
  if [ -s "$3" ] && [ -f "$3" ] && [ -r "$3" ]; then
    v "$1" "$2|$3"
    queued_files=$queued_files$3$NEWLINE
  elif [ -f "$3" ] && [ "$1" = file ]; then
    v "$2" ''
  fi
}

# Prints the names and contents of all files that `queue_file` has announced, with a single process.
print_queued_files() {
  if [ -n "$queued_files" ]; then with_lines "$queued_files" print_section files grep -azHZ ''; fi
}

# report_first_line KEY FILE: reports the first line of a file, which may lack its line break.
report_first_line() {
  first_line=
  read -r first_line <"$2" || :
  v "$1" "$first_line"
}
