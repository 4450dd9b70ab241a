# shellcheck shell=sh
# inputs: DRILL UNIT
# Stores the line DRILL beside the log of runs, where `observe/config.sh` reads it. Needs enter.sh.
umask 027
enter /var/log/etcd-ha/ 750
require_own
printf '%s\n' "$DRILL" >"./$UNIT.drill.new"
mv -T "./$UNIT.drill.new" "./$UNIT.drill"
