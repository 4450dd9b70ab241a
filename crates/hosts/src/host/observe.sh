# shellcheck shell=sh
# inputs: CONFIG DATA INSTALL SETTING_FILES WAL
# Prints the facts about a host, one `key value` per line. A program costs more than all other lines, so each one runs once, and
# sections.rs takes its output apart. With AGAIN, the controller still has the facts that only a user or a reboot changes.
# The functions are in observe/. All variables are global; the comment of a function names those that it sets for later ones.

begin_watch
report_platform
report_login
report_machine_ids
report_programs
report_selinux_labels "$INSTALL/releases" "$CONFIG" "$DATA" "${WAL%/*}"
report_firewall_program
report_firewall_record
report_boot_mounts
report_account
with_lines "$SETTING_FILES" report_unusable_files

if [ -d /run/systemd/system ]; then
  v booted systemd
  report_installation_obstacles
  report_neighbours
  report_running_services
  report_replaced_command
  report_drop_ins
  report_units
  report_abandoned_setup
  report_member_progress
  with_lines "$member_environment" report_variables
  report_adopted_member
  report_runtime
  report_stranger
  report_other_etcd_processes
  report_crash_journal
  report_oom_kill
  report_unit_that_stays_frozen
fi

report_free_space
report_file_stats
report_exposed_ancestor exposed "$INSTALL"
report_exposed_ancestor exposed-config "$CONFIG"
report_digests_and_backup_job
report_layout
report_automatic_rollback
report_unit_text
report_active_certificates
report_certificate_sources
report_ca_keys
report_rollback_target
queue_records
# Before the data: the unit deletes the file once there is some.
queue_join_file
print_queued_files
report_layout1_join

report_data_presence
report_restores
report_start_blocks
report_data_put_aside
report_fence
report_wrong_data_owner
report_closed_ancestors
report_closed_own_folders
report_wal
report_kept_disk
report_raft_snapshot
report_hidden_data

report_listeners
report_connection_marks
report_routes
require_process_after_watch
# Last, since sudo may have taken long before the first line.
report_clock
