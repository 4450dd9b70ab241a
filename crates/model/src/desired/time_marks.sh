# shellcheck shell=sh
# inputs: DATABASE MARKS
# Notes the time, and the last raft entry in DATABASE. Needs database.sh.

mark() {
  # etcd may have used the page for something else meanwhile.
  for _ in 1 2 3 4 5 6 7 8 9; do
    if [ -r "$DATABASE" ] && index=$(meta_number "$APPLIED_INDEX") && [ -n "$index" ]; then
      echo "$(date +%s) $((0x$index))" >>"$MARKS"
      if [ "$(stat -c %s "$MARKS")" -gt 1500000 ]; then mv "$MARKS" "$MARKS.old"; fi
      return
    fi
  done
}
