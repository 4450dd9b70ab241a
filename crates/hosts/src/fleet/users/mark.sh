# shellcheck shell=sh
# inputs: CONNECTION_MARK HAS_UNMARKED_HOST
# Marks the member's client connections. With HAS_UNMARKED_HOST, also notes that another host lacks its mark.
if [ -n "$HAS_UNMARKED_HOST" ]; then mark_connections "$CONNECTION_MARK.elsewhere"; fi
mark_connections "$CONNECTION_MARK"
