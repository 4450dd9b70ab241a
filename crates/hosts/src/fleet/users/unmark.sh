# shellcheck shell=sh
# inputs: ARE_ALL_HOSTS_MARKED CONNECTION_MARK
# Removes the mark of the member's client connections. With ARE_ALL_HOSTS_MARKED, also the note that another host lacks its mark.
if [ -n "$ARE_ALL_HOSTS_MARKED" ]; then rm -f "$CONNECTION_MARK.elsewhere"; fi
rm -f "$CONNECTION_MARK"
sync "${CONNECTION_MARK%/*}"
