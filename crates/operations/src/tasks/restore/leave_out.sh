# shellcheck shell=sh
# inputs: BACKUP CAUSE KIND MAINTENANCE SUCCESSORS UNIT_FILE
# Keeps a member from starting, also at a boot, and from taking backups. Its data stays where it is.
stop_timer
if [ ! -e "$RETIRED" ]; then
  if only_ours .; then printf %s "$SUCCESSORS" >successors; sync successors; fi
  retire "$KIND" "$CAUSE"
fi
for job_unit in "$BACKUP.timer" "$MAINTENANCE.service"; do
  if [ -e "${UNIT_FILE%/*}/$job_unit" ]; then systemctl disable --quiet --now "$job_unit"; fi
done
dependents=
disable_own_member
printf %s "$dependents"
sync "${UNIT_FILE%/*}" "${UNIT_FILE%/*}"/*.wants
