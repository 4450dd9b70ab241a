# shellcheck shell=sh
# inputs: MARKS
# Writes MARKS, which has `FILE:MARK` for backups that are about to arrive, and prints how many KiB may arrive.
umask 077
open_folder move
for file_and_mark in $MARKS; do mark "${file_and_mark%:*}" "${file_and_mark#*:}"; done
close_folder
echo $(($(free_space) - $(reserve)))
