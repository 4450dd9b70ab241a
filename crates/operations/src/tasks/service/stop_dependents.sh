# shellcheck shell=sh
# inputs: LIMIT RENEW
# Stops the units that depend on the member, which takes at most LIMIT seconds. RENEW is the time of the rollback timer, if one runs.
note_dependents
# The rollback timer is for the member's start, so it gets the time of the stop on top.
if [ -n "$RENEW" ] && [ -e rollback.sh ]; then stop_timer; start_timer $((RENEW + LIMIT)); fi
start_dependents_timer "$LIMIT"
stop_dependents
start_dependents_timer 30
if [ -n "$RENEW" ] && [ -e rollback.sh ]; then stop_timer; start_timer "$RENEW"; fi
