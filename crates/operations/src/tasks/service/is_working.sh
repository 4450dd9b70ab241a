# shellcheck shell=sh
# inputs: BUSY DATA ETCD_PID WAL
# Watches etcd's process for two seconds. Prints `idle` if it wrote no data, and did less than BUSY units of work per second.
pid=$ETCD_PID seconds=2

list_data_files() { stat -c '%s %y' "$DATA"/member/snap/* "$WAL"/*; }

files_before=$(list_data_files)
work_before=$(work)
sleep "$seconds"
work_after=$(work)
if [ "$(list_data_files)" = "$files_before" ] && [ $((work_after - work_before)) -lt $((BUSY * seconds)) ]; then echo idle; fi
