# shellcheck shell=sh
# inputs: ADDED CONFIG
# Adds ADDED to the record of the PKI. Runs without the lock may append at the same time.
enter_config "$CONFIG"
require_own
umask 022
# A power cut may have left half a line.
if [ -s pki-record ] && [ -n "$(tail -c 1 pki-record)" ]; then echo >>pki-record; fi
printf %s "$ADDED" >>pki-record
sync pki-record .
