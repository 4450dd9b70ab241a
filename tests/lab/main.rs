//! Lab tests: they run the real binary against hosts with real systemd, sshd and etcd.
//!
//! Run them as root with `ETCD_HA_LAB=1 cargo test --test lab` or `make test`. Without `ETCD_HA_LAB`, all of them are
//! ignored. A test checks the exit code and the output, and then the state of the hosts.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    reason = "a failed test panics, and tests print details to stderr"
)]

mod access;
mod all_commands;
mod changes;
mod compatibility;
mod data;
mod deployment;
mod environments;
mod faults;
mod inspection;
mod quiet;
mod recovery;
mod security;
mod soak;
#[path = "../states/mod.rs"]
mod states;
mod support;
mod targets;
mod team;

// A test is named `module::test`, without its folder. The tiers, the Makefile and the fault catalogue use these names.
use self::{
    access::*, all_commands::*, changes::*, compatibility::*, data::*, deployment::*, environments::*, inspection::*,
    recovery::*, security::*, support::*, team::*,
};

use libtest_mimic::{Arguments, Trial};
use std::process::ExitCode;
use std::sync::RwLock;

/// Number of labs that run at once, unless `--test-threads` sets another one.
const LABS: usize = 4;

/// The number of tests into which each scene of the fault catalogue is split.
const PARTS: usize = 2;

/// The tests in `quiet` hold this alone.
static MACHINE: RwLock<()> = RwLock::new(());

macro_rules! tests {
    ($($($part:ident)::+),* $(,)?) => {
        [$(([$(stringify!($part)),+].join("::"), $($part)::+ as fn())),*]
    };
}

fn main() -> ExitCode {
    // Paths in variables, such as `LAB_RELEASES`, are relative to the checkout.
    std::env::set_current_dir(program::REPOSITORY).unwrap();
    // The longest tests start first, so that the run does not end with one long test.
    #[rustfmt::skip]
    let tests = tests![
        life::every_command_works_on_hardened_hosts,
        life::every_command_works_with_uutils,
        life::the_main_commands_work_on_hardened_hosts,
        random_changes::three_controllers_share_only_the_inventory_and_the_ca,
        audit::a_third_controller_answers_for_a_month_after_a_total_loss,
        audit::no_secret_reaches_the_history,
        ci_jobs::the_jobs_for_github_manage_staging,
        ci_jobs::the_jobs_for_gitlab_manage_production,
        team_rotation::a_rotation_from_an_empty_folder_waits_for_a_colleague_s_client,
        lying_host::a_false_record_lifts_no_refusal,
        lying_host::a_foreign_certificate_is_neither_kept_nor_copied,
        only_ca::the_new_ca_is_enough_in_the_middle_of_a_rotation,
        only_ca::the_ca_is_enough_and_a_plan_needs_no_key,
        setups::a_server_certificate_without_client_usage_breaks_the_gateway,
        setups::a_company_hands_out_certificates_but_no_ca_key,
        setups::the_controller_is_a_member,
        failed_restore::each_step_of_a_restore_can_fail,
        failed_restore::each_step_of_an_undo_can_fail,
        failed_restore::each_step_of_a_recovery_can_fail,
        failed_restore::the_old_members_come_back,
        failed_restore::only_an_undo_does_without_the_password,
        soak::the_same_command_finishes_a_killed_run_without_data_loss,
        soak::a_killed_restore_undo_or_recovery_loses_only_what_it_must,
        broken_states::the_printed_steps_lead_out_of_each_state,
        repair::what_repair_says_leads_to_a_healthy_cluster,
        combinations::the_advice_leads_any_cluster_and_any_user_to_health,
        repair::repair_leaves_the_pending_changes_of_the_inventory_to_deploy,
        repair::a_join_over_a_slow_link_outlasts_the_health_timeout,
        unknown::a_host_without_ssh_is_no_fault_of_the_cluster,
        unknown::a_second_member_that_never_starts_is_named,
        repair::previews_accept_a_stopped_member_without_data,
        repair::the_files_of_a_failed_join_block_no_command,
        combinations::rescue::the_advice_rescues_a_cluster_that_something_else_set_up,
        combinations::rescue::the_advice_rescues_such_a_cluster_after_the_loss_of_a_host,
        combinations::rescue::the_advice_rescues_such_a_cluster_without_a_readable_database,
        combinations::rescue::the_advice_rescues_such_a_cluster_from_work_that_was_begun_by_hand,
        takeover::expired_certificates_are_renewed_before_any_member_restarts,
        takeover::no_guessed_file_of_an_unread_host_is_renewed,
        takeover::an_expired_ca_and_a_dead_host_have_a_way_out,
        takeover::the_old_unit_is_corrected_after_an_upgrade_and_a_restore,
        takeover::a_takeover_keeps_only_what_was_in_effect,
        takeover::a_rebuilt_member_returns_to_the_old_user,
        takeover::a_single_packaged_member_grows_to_three,
        adopted_units::they_stop_start_and_restart_unless_that_does_harm,
        adopted_units::a_forced_new_cluster_is_undone_by_the_printed_commands,
        lost_password::three_members_with_tls_keep_their_keys_and_users,
        lost_password::one_member_without_tls_keeps_its_keys_and_users,
        adoption::a_hand_made_cluster_is_taken_over,
        adoption::a_kubespray_cluster_is_taken_over_with_its_ca_and_grows,
        adoption::a_configuration_file_with_a_password_is_taken_over,
        adoption::etcd_3_1_moves_to_the_newest_version_and_back,
        adoption::etcd_3_3_is_taken_over_into_3_4_with_its_v2_keys,
        adoption::private_instances_of_a_template_are_taken_over,
        adoption::a_static_pod_of_kubeadm_is_adopted_for_reading,
        adoption::a_cluster_without_its_ca_key_gets_a_ca_of_etcd_ha,
        control_plane::an_api_server_lives_through_all_changes_of_its_etcd,
        control_plane::a_deleted_namespace_is_put_back,
        control_plane::a_put_back_sets_off_no_deletion,
        control_plane::a_put_back_spares_volumes_and_encrypted_kinds,
        harm::a_change_that_refuses_new_connections_ends_at_the_first_member,
        harm::a_recovery_loses_no_write_of_a_quorum_that_came_back,
        silent_hosts::a_lone_survivor_opens_before_its_data_is_downloaded,
        silent_hosts::a_lone_survivor_that_differs_from_its_copy_fails_the_recovery,
        silent_hosts::a_host_that_comes_back_during_a_recovery_forms_no_second_cluster,
        silent_hosts::a_recovery_finishes_if_its_copy_cannot_be_saved,
        silent_hosts::a_restore_stops_if_a_silent_host_comes_back,
        silent_hosts::a_restore_gives_up_on_one_dead_host_and_waits_for_a_broken_link,
        harm::a_password_that_fails_costs_neither_data_nor_service,
        harm::root_runs_no_etcdctl_that_another_user_has_put_in_its_place,
        harm::root_takes_nothing_from_a_config_folder_that_another_user_has_replaced,
        harm::no_playbook_changes_a_cluster_that_is_adopted_for_reading,
        harm::a_restore_keeps_authentication_on,
        harm::every_command_takes_releases_from_the_variable,
        control_plane::keys_are_put_back_beside_other_writes,
        control_plane::no_change_of_members_cuts_a_client_off,
        rotation::certificates_and_the_ca_are_renewed_also_after_they_expired,
        rotation::a_rotation_converges_after_a_kill_at_each_step,
        rotation::a_revoked_client_stays_out,
        peer_port::clients_stay_out_and_a_revocation_restarts_nothing,
        peer_port::a_member_that_has_left_has_no_working_key,
        peer_port::one_deploy_closes_the_peer_ports_after_the_users_own_names,
        peer_port::certificates_of_a_company_close_the_peer_port_or_the_deploy_refuses,
        restored_revocations::all_revocations_and_the_record_reach_empty_hosts,
        client_networks::a_deploy_limits_the_clients_or_is_refused,
        work_tree::git_takes_no_secret,
        copies::an_old_copy_undoes_nothing,
        copies::root_on_the_hosts_is_enough_without_the_folder,
        copies::rotations_do_not_overlap,
        copies::a_password_is_enough_for_every_command,
        copies::any_client_gets_a_user_for_its_keys,
        rotation::a_lost_folder_is_replaced_and_the_backups_stay,
        rotation::a_rotation_leads_to_the_user_s_ca_and_keeps_the_backup_job,
        unlike::a_cluster_of_unlike_hosts_goes_through_its_whole_life,
        backups::a_backup_is_proven_and_a_bad_one_is_refused,
        retention::the_last_good_backup_outlives_damage_wipes_and_wrong_keys,
        hashes::our_hash_is_that_of_etcd,
        usage::the_shares_follow_writes_and_a_compaction,
        rewind::random::rewinds_equal_the_snapshots_of_a_random_history,
        rewind::a_deleted_prefix_comes_back_without_preparation,
        undelete::the_printed_commands_bring_back_every_key,
        undelete::each_key_gets_the_value_from_before_its_deletion,
        undelete::overwritten_keys_come_back_by_the_printed_commands,
        undelete::the_way_back_survives_a_restore_and_a_recovery,
        undelete::the_way_back_survives_an_upgrade,
        undelete::a_time_that_cannot_be_read_is_an_error,
        undelete::all_deletions_since_a_time_come_back_with_passwords_and_a_host_down,
        undelete::random::the_keys_equal_a_ledger_after_a_random_history,
        control_plane::undelete::a_namespace_and_a_definition_come_back_and_stay,
        rewind::a_saved_log_keeps_its_base,
        rewind::a_gap_is_closed_by_other_members_saved_logs_or_the_history,
        rewind::a_replay_that_the_members_contradict_is_refused,
        rewind::a_time_is_reached_with_passwords_encryption_and_a_host_down,
        control_plane::a_namespace_that_no_backup_has_comes_back,
        backups::backups_reach_s3_and_ssh_targets_that_restart,
        buckets::s3s_fs_keeps_backups_in_parts,
        buckets::rclone_keeps_backups_in_parts,
        firewalls::limits_of_the_user_hold_and_rules_survive_a_reboot,
        firewalls::the_peer_port_is_open_for_members_only,
        systems::a_cluster_lives_on_debian_11,
        systems::a_cluster_lives_on_debian_13,
        manual::the_tutorial_works,
        manual::the_guides_from_a_to_m_work,
        manual::the_other_guides_work,
        compression::the_job_s_compressed_backup_is_restored,
        compression::every_reader_takes_compressed_backups_from_a_bucket,
        schedule::no_backup_is_reported_as_absent,
        schedule::an_accepted_schedule_produces_backups,
        schedule::repairs_set_up_the_timer_despite_a_broken_target,
        layout1::a_cluster_is_read_and_moved_with_one_restart_each,
        layout1::a_cluster_is_rolled_back_repaired_and_destroyed,
        restore::a_restore_goes_on_after_a_kill_at_each_step,
        restored_logins::old_tokens_fail_at_once_with_3_4,
        restored_logins::old_tokens_fail_at_once_with_3_5,
        restored_logins::old_tokens_fail_at_once_with_3_6,
        restored_logins::old_tokens_fail_at_once_with_3_7,
        restored_logins::a_restore_goes_on_if_the_raft_index_cannot_be_raised,
        restored_logins::a_restore_gives_no_access_back,
        restored_writes::the_printed_put_back_has_every_acknowledged_write,
        backup_order::a_job_that_spans_a_restore_stores_nothing,
        backup_order::a_wrong_clock_or_one_second_reorders_no_backups,
        backup_order::a_broken_manifest_fails_the_verification,
        undelete::no_released_lock_is_taken_again_and_no_guess_is_written_unasked,
        restore::a_backup_is_restored_onto_other_hosts,
        restore::data_that_cannot_be_moved_stops_no_member,
        restore::the_survivor_with_the_newest_log_brings_the_cluster_back,
        transfers::a_host_is_not_sent_what_it_has,
        transfers::a_slow_link_with_a_short_round_trip_carries_compressed_data,
        transfers::a_stored_gzip_file_travels_as_it_is,
        wrong_data::members_with_other_data_are_named_and_replaced,
        wrong_data::one_repair_mends_a_member_that_is_down_beside_one_with_other_data,
        wrong_data::members_without_a_database_or_a_log_count_as_lost,
        two_clusters::the_user_chooses_the_side_if_the_signs_disagree,
        sources_of_data::a_log_gets_a_backup_or_an_older_database_as_its_base,
        sources_of_data::data_disks_outlive_their_systems,
        sources_of_data::another_data_folder_is_found,
        stand_ins::explain_looks_at_the_thing_itself,
        stand_ins::a_name_that_does_not_resolve_is_no_wrong_certificate,
        dead_hosts::two_dead_hosts_of_five_are_replaced_in_a_full_cluster,
        dead_hosts::two_dead_hosts_of_an_old_adopted_cluster_are_replaced,
        dead_hosts::a_member_is_rebuilt_while_another_host_has_no_ssh,
        one_cluster::hosts_that_a_recovery_leaves_out_are_disabled_found_and_retired,
        one_cluster::a_recovery_asks_the_hosts_that_it_leaves_out_by_every_route,
one_cluster::a_host_that_was_down_at_its_removal_is_noticed_when_it_is_back,
        one_cluster::the_mark_of_a_retired_member_lasts_as_long_as_its_data,
        one_cluster::an_undo_raises_the_revision_and_a_stranded_restore_can_be_replaced,
        one_cluster::a_restore_disables_hosts_that_were_deleted_from_the_inventory,
        one_cluster::a_member_keeps_its_name_on_a_new_host_and_the_old_inventory_does_no_harm,
        broken::ctrl_c_and_a_closed_terminal_stop_the_run_after_the_current_task,
        broken::members_that_were_never_started_are_started_by_the_next_run,
        broken::the_next_run_completes_a_host_that_lost_power_during_an_upload,
        broken::an_upload_is_repeated_after_a_lost_connection,
        lock::only_one_of_twenty_concurrent_deploys_makes_changes,
        lock::a_lock_names_its_holder_and_ends_with_it,
        lock::the_next_run_ends_processes_of_a_killed_run,
        login::a_user_with_sudo_and_noisy_shells_can_deploy,
        connecting::hosts_behind_bastions_can_be_deployed,
        connecting::unusual_sshd_settings_are_supported,
        privilege::only_sudo_and_doas_get_the_password,
        privilege::a_wrong_password_is_tried_once_and_missing_rights_are_reported,
        privilege::an_interrupted_command_leaves_no_processes_or_files,
        clients::patroni_keeps_its_primary_while_authentication_is_enabled,
        clients::an_older_patroni_keeps_its_primary_with_an_older_etcd,
        clients::prometheus_has_data_for_the_dashboard,
        clients::patroni_with_a_password_has_a_primary_after_a_restore,
        clients::remembered::a_revocation_on_new_hosts_warns_of_earlier_certificates,
        clients::remembered::v2_keys_are_not_lost_unasked,
        clients::remembered::clients_from_before_a_restore_find_what_the_manual_says,
        clients::remembered::a_refused_login_does_not_prevent_the_comparison,
        clients::remembered::a_member_that_cannot_be_compared_ends_the_restore_with_3,
        upgrades::an_upgrade_over_two_minor_versions_takes_two_passes,
        upgrades::upgrade_writes_the_version_once_all_members_run_it,
        upgrades::a_downgrade_needs_the_user_s_consent,
        inventories::prod_yaml_can_be_deployed_unchanged,
        defaults::the_shortest_inventory_compacts_and_survives_the_loss_of_all_data,
        defaults::the_inventory_wins_over_the_defaults,
        defaults::the_default_job_leaves_room_and_holds_no_secret_of_the_user,
        defaults::the_job_finds_wrong_data_in_a_large_database,
        defaults::a_rescue_needs_only_the_release_of_its_backup,
        defaults::an_inventory_without_a_version_keeps_that_of_its_cluster,
        defaults::a_restore_onto_empty_hosts_takes_the_version_of_the_backup,
        silent_loss::older_logs_do_not_outvote_the_newest,
        silent_loss::a_client_of_certs_issue_keeps_an_endpoint,
        silent_loss::a_wrong_clock_leaves_the_pki_folder_alone,
        silent_loss::no_new_member_gets_the_folder_that_kubeadm_empties,
        inventories::each_shipped_inventory_lives_to_its_end,
        inventories::folders_in_each_other_are_destroyed,
        snapshots::an_upgrade_leaves_a_snapshot_that_can_be_restored,
        membership::a_cluster_grows_from_one_host_to_five,
        membership::members_move_and_leave,
        membership::a_prune_records_its_inventory_and_a_member_that_is_cut_off_moves,
        membership::members_get_other_addresses,
        membership::all_members_get_other_addresses_at_once,
        disks::a_member_that_lost_its_disk_does_not_vote_and_can_rejoin,
        power::members_recover_after_a_reboot_or_power_loss,
        power::a_deploy_waits_for_a_member_that_starts_slowly,
        processes::suspended_members_go_on_without_a_restart_or_a_takeover,
        processes::a_single_member_keeps_the_data_in_its_deleted_files,
        processes::the_printed_signal_keeps_a_member_whose_folders_are_gone,
        processes::a_log_that_etcd_has_cut_leads_to_a_recovery,
        processes::limits_are_named_and_no_restart_is_tried,
        probe::a_drill_kills_the_leader_and_starts_it_again,
        refusals::a_deploy_does_not_touch_unsuitable_hosts,
        refusals::a_deploy_does_not_touch_data_of_another_cluster,
        refusals::a_disk_that_fills_up_is_reported_and_the_next_run_continues,
        check::check_finds_unsuitable_hosts_and_leaves_nothing_behind,
        check::a_second_source_address_must_be_in_the_certificate,
        snapshots::an_incomplete_snapshot_is_not_kept,
        snapshots::a_cluster_restored_by_hand_is_managed_further,
        side_by_side::two_clusters_live_on_the_same_hosts,
        networks::a_member_behind_nat_listens_on_the_addresses_of_its_host,
        networks::a_path_for_small_packets_only_is_found_beforehand,
        networks::hosts_that_forbid_ssh_forwarding_can_be_managed,
        certs::only_clients_of_the_issuing_ca_are_accepted,
        secrets::no_key_is_sent_to_a_host_that_logs_the_input_of_sudo,
        sudo_logs::no_key_or_value_reaches_the_log_of_the_output,
        sudo_logs::an_adoption_leaves_no_key_or_value_in_the_log,
        explain::explain_names_the_cause_of_each_fault_and_its_remedy,
        missing_secrets::each_command_works_or_names_what_it_lacks,
        missing_secrets::a_restore_and_a_rotation_go_on_with_only_the_secrets_that_they_need,
        worst_day::a_colleague_restores_onto_new_hosts_and_the_clients_work,
        clues::the_changed_file_of_our_unit_is_named,
        clues::the_changed_file_of_an_adopted_unit_is_named,
        colleagues::one_repair_undoes_what_others_did_to_the_files,
        colleagues::one_repair_rescues_members_that_serve_from_deleted_files,
        colleagues::what_keeps_only_clients_out_is_found,
        start_blocks::a_stopped_member_stays_stopped_beside_a_restarting_client,
        start_blocks::nothing_starts_a_member_while_its_data_is_swapped,
        dependents::each_command_starts_the_units_that_it_has_stopped,
        dependents::patroni_is_back_before_the_next_member_restarts,
        edits::first_rows_without_authentication,
        edits::first_rows_with_authentication,
        edits::second_rows_without_authentication,
        edits::second_rows_with_authentication,
        edits::third_rows_without_authentication,
        edits::third_rows_with_authentication,
        edits::fourth_rows_without_authentication,
        edits::fourth_rows_with_authentication,
        edits::last_rows_without_authentication,
        edits::last_rows_with_authentication,
        edits::random_pairs_without_authentication,
        edits::random_pairs_with_authentication,
        specs::a_rollback_undoes_the_last_deploy_and_no_revocation,
        specs::a_recorded_client_keeps_its_last_endpoint,
        specs::a_turn_that_shuts_clients_out_is_rolled_back,
        specs::an_emptied_host_keeps_the_address_that_a_name_has_replaced,
        specs::the_advice_for_a_refused_key_works,
        specs::the_only_member_gets_its_peer_url_back_after_a_failed_change,
        specs::a_firewall_returns_to_its_earlier_networks_and_ports,
        elections::an_election_is_not_reported_as_a_lost_quorum,
        health::health_reports_the_state_of_each_member,
        certs::client_certificates_work_and_served_certificates_are_verified,
        health::a_full_database_gets_a_higher_quota,
        ctl::ctl_runs_etcdctl_and_proxy_forwards_ports_to_members,
        host_keys::trust_learns_host_keys_through_a_jump_host,
        host_keys::certified_and_pinned_host_keys_need_no_known_hosts_line,
        json_fields::commands_print_their_recorded_fields,
        logs::logs_merges_journals_and_exec_leaves_no_processes,
        change::a_change_that_prevents_the_start_stops_at_the_first_member,
        change::a_host_without_a_controller_rolls_back_only_a_bad_change,
        rollback::a_rollback_after_a_failed_deploy_keeps_the_good_one,
        rollback::a_rollback_is_refused_if_the_earlier_files_no_longer_fit,
        rollback::a_member_that_was_stopped_stays_stopped,
        rollback::the_next_rollback_finishes_one_that_was_killed,
        outage::changes_can_be_deployed_and_rolled_back_while_members_are_down,
        mishaps::a_disconnected_host_rolls_back_a_bad_change_by_itself,
        mishaps::the_next_run_repairs_a_host_that_lost_power_during_its_turn,
        mishaps::a_binary_that_crashes_or_hangs_is_rolled_back,
        mishaps::another_build_of_the_same_version_is_rolled_out_and_rolled_back,
        layout1::a_cluster_with_expired_certificates_moves_after_a_stop,
        mishaps::expired_certificates_are_renewed_without_a_restart,
        rollback::a_rollback_repairs_a_member_that_is_down,
        rollback::a_deploy_after_a_killed_rollback_can_be_rolled_back,
        packages::the_deb_and_the_rpm_can_be_installed_and_removed,
        mishaps::a_stopped_member_is_repaired_before_others_are_restarted,
        mishaps::a_setting_can_change_the_systemd_unit,
        mishaps::a_member_is_repaired_while_another_host_is_down,
        change::members_are_restarted_stopped_started_and_rolled_back,
        explain::damaged_files_are_found_without_a_journal,
        maintain::space_is_freed_without_a_restart,
        destroy::a_destroyed_cluster_can_be_deployed_again,
        destroy::the_first_advice_loses_least,
        deploy::a_new_cluster_beside_the_old_one_needs_its_flag,
        change::hooks_run_before_and_after_each_member_s_turn,
        change::a_host_specific_setting_restarts_only_that_host,
        change::an_older_inventory_causes_a_warning_or_a_refusal,
        sizes::clusters_of_five_members_and_of_one_work,
        sizes::two_members_cause_a_warning_and_seven_work,
        sizes::the_oldest_version_deploys_and_upgrades_to_the_next_minor,
        snapshots::an_upgrade_stops_if_members_hold_different_data,
        sizes::the_newest_version_deploys,
        surroundings::another_etcd_on_the_hosts_is_left_alone,
        surroundings::a_proxy_of_the_host_is_not_used_between_members,
        surroundings::a_package_and_a_noexec_mount_are_found_beforehand,
        surroundings::a_container_without_mounts_runs_etcd_with_less_hardening,
        surroundings::the_write_ahead_log_can_have_its_own_disk,
        surroundings::paths_can_change_until_a_member_has_started,
        surroundings::a_drop_in_that_replaces_etcd_is_found,
        status::status_shows_the_state_and_drift_of_each_member,
        playbooks::the_example_patches_each_host_and_reboots_where_required,
        playbooks::a_command_is_stopped_after_its_timeout,
        playbooks::a_member_that_ends_during_a_run_is_no_fault_of_the_network,
        playbooks::a_command_does_not_make_a_stopped_member_healthy,
        inventories::a_first_deploy_says_if_anyone_can_write,
        playbooks::a_custom_playbook_changes_each_host_once,
        outvoted::the_only_member_with_the_old_data_can_overrule_the_others,
        outvoted::a_stopped_member_is_not_started_into_another_history,
        outvoted::both_sides_are_offered_if_the_old_data_wins_the_election,
        outvoted::a_database_that_is_ahead_of_its_log_is_recovered,
        habits::with_confirm_always_nothing_restarts_or_is_deleted_without_a_yes,
        habits::an_unknown_host_key_is_shown_and_asked_about,
        upgrades::empty_entries_are_added_only_behind_older_ones,
        questions::only_an_answer_after_the_plan_and_its_warnings_counts,
        metrics::metrics_are_served_only_if_configured,
        declared_rights::no_credential_and_no_entry_promises_a_limit_that_does_not_hold,
        declared_rights::a_right_that_is_taken_ends_its_watches,
        declared_rights::a_deleted_entry_is_refused_until_its_user_is_removed,
        users::declared_rights_outlast_a_rollback_and_return_after_a_restore,
        users::backups_go_on_after_connect_and_auth_enable,
        users::no_password_is_set_while_3_4_and_3_5_are_mixed,
        users::a_cluster_without_tls_gets_passwords_for_its_old_users,
        users::random::no_killed_deploy_takes_a_lasting_right_or_gives_a_foreign_one,
        control_plane::authentication::declared_clients_and_backups_work_while_authentication_is_turned_on,
        rights::connect_keeps_the_rights_that_others_granted,
        unlisted_leader::the_leaders_host_is_swapped_with_authentication,
        sources::a_mirror_without_the_newest_release_is_refused_until_another_is_named,
        sources::a_release_is_downloaded_over_http_and_a_wrong_one_is_refused,
        deploy::the_first_deploy_creates_a_cluster,
        authentication::each_authentication_method_of_sshd_is_supported,
        authentication::a_passphrase_is_asked_for_once_for_all_hosts,
        deploy::a_second_run_changes_nothing,
        connecting::hosts_with_only_ipv6_addresses_can_be_deployed,
        sizes::plaintext_is_served_only_on_the_loopback_address,
        playbooks::the_deploy_playbook_can_be_extended,
        fixture::a_host_starts,
        quiet::kubeadm_has_no_stale_list_or_watch_after_a_killed_restore_or_undo,
        quiet::kubeadm_and_the_backup_job_keep_working,
        quiet::kubeadm_gets_keys_and_members_back,
        quiet::kubeadm_nodes_with_the_cis_owner_are_rescued,
        quiet::kubeadm_follows_printed_steps_and_shrinks_to_one_node,
        quiet::five_edits_surprise_no_client,
        quiet::no_write_fails_in_a_rolling_change,
        quiet::no_write_fails_in_a_minor_or_a_patch_upgrade,
        quiet::no_write_fails_in_a_replacement_and_silent_hosts_cost_only_a_timeout,
        quiet::a_host_that_answers_within_the_wait_is_not_taken_for_dead,
        quiet::no_write_fails_in_a_rotation_of_the_ca,
        quiet::a_follower_sends_an_api_server_away_before_it_stops,
        quiet::restarts_cause_no_malformed_answer_at_the_http_gateway,
        quiet::patroni_keeps_its_primary_through_a_takeover_and_the_move_to_tls,
        quiet::a_release_and_a_snapshot_cross_a_slow_link_only_once_and_compressed,
        quiet::hosts_that_are_far_from_each_other_get_uploads,
        quiet::nine_of_ten_causes_are_named,
        quiet::a_frozen_leader_is_a_cause_and_a_rolling_change_is_none,
        quiet::a_leader_that_is_still_frozen_gets_the_election_after_a_run,
        quiet::plain_explain_names_a_disk_that_is_slow_now,
        quiet::scripts_and_queries_are_counted,
        quiet::hosts_reboot_one_after_the_other,
        quiet::the_probe_reports_failed_and_delayed_writes,
        quiet::a_used_cluster_reaches_the_newest_series,
        quiet::a_member_that_is_marked_as_removed_joins_again_before_3_6,
        quiet::a_power_cut_loses_nothing_that_a_run_has_reported,
        quiet::keys_and_passwords_are_only_in_their_own_files,
    ];
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(LABS);
    let list = arguments.list;
    let enabled = fixture::enabled();
    if !enabled {
        eprintln!("\nskipped the lab tests, which run hosts on this machine: ETCD_HA_LAB=1 as root, or `make test`");
    } else if !fixture::is_root() && !list {
        eprintln!("\nlab tests need root");
        return ExitCode::FAILURE;
    } else if !list {
        // The build must not use up the deadline of the first test.
        program::program();
    }
    // Tests of the lab's own code. They need no hosts.
    let pure = tests![
        targets::every_lab_test_runs_in_a_workflow_or_on_a_machine_of_one_s_own,
        targets::the_lab_does_not_depend_on_the_program,
        life::every_subcommand_that_reaches_a_host_has_a_step,
        soak::schedule::a_seed_determines_the_rounds,
        soak::schedule::operations_faults_and_kill_times_are_spread_evenly,
        soak::schedule::progress_follows_the_output_and_the_clock,
        soak::ledger::lost_duplicate_and_changed_writes_are_found,
        soak::ledger::discarded_writes_must_be_gone_and_jumps_are_noted,
        soak::restores::the_outage_covers_only_the_runs_between_the_stop_and_the_opening,
        soak::quorum::the_limit_for_gaps_depends_on_faults_and_restarts,
        soak::quorum::a_quorum_loss_is_excused_only_by_a_single_host_fault,
        soak::report::the_report_counts_the_results_of_each_kind_of_round,
    ];
    let trial = |(name, test): (String, fn())| {
        let is_quiet = name.starts_with("quiet::");
        let run = move || {
            let _held = (is_quiet.then(|| MACHINE.write()), (!is_quiet).then(|| MACHINE.read()));
            match std::panic::catch_unwind(test) {
                Err(panic) if !panic.is::<fixture::Skipped>() => std::panic::resume_unwind(panic),
                _ => Ok(()),
            }
        };
        Trial::test(name, run)
    };
    let parts: [(&str, fn()); 3 * PARTS] = [
        ("faults::faults_of_an_outdated_cluster_are_reported_1", faults::of_an_outdated_cluster::<0>),
        ("faults::faults_of_an_outdated_cluster_are_reported_2", faults::of_an_outdated_cluster::<1>),
        ("faults::faults_of_a_running_cluster_are_reported_1", faults::of_a_running_cluster::<0>),
        ("faults::faults_of_a_running_cluster_are_reported_2", faults::of_a_running_cluster::<1>),
        ("faults::faults_before_the_first_deploy_are_reported_1", faults::before_the_first_deploy::<0>),
        ("faults::faults_before_the_first_deploy_are_reported_2", faults::before_the_first_deploy::<1>),
    ];
    let parts = parts.into_iter().map(|(name, test)| (name.to_owned(), test));
    let labs = parts.chain(tests).map(|test| trial(test).with_ignored_flag(!enabled));
    // `make compat` builds the programs for these.
    let released = tests![
        released::a_cluster_of_5154f56_is_managed,
        released::a_cluster_of_b637715_is_managed,
        released::a_cluster_of_0e1f788_is_managed,
        released::a_cluster_of_0d8ec60_is_managed,
        released::a_cluster_of_c458ed77_is_managed,
        released::a_cluster_of_d37e848e_is_managed,
        released::a_cluster_of_fca9e81e_is_managed,
        released::one_deploy_closes_the_peer_ports_of_fca9e81e,
        released::a_pki_folder_of_fca9e81e_restores_without_its_passphrase,
        released::a_killed_deploy_over_fca9e81e_keeps_the_cluster_healthy,
        released::small_clusters_of_fca9e81e_wait_for_an_outage,
        released::releases_that_check_formats_refuse_a_compressed_backup,
        released::a_prefix_that_c458ed77_granted_is_replaced,
        released::a_deploy_over_0d8ec60_restarts_each_member_once,
        released::a_deploy_over_c458ed77_restarts_each_member_once,
        released::a_deploy_over_d37e848e_restarts_each_member_once
    ];
    let released = released.map(|test| trial(test).with_ignored_flag(!enabled || released::programs().is_none()));
    let bench = tests![maintain::benchmark];
    let bench = bench.map(|test| trial(test).with_ignored_flag(!enabled || maintain::bench_size().is_none()));
    // `--ignored` runs these.
    let bench = bench.into_iter().chain(
        tests![
            repair::benchmark,
            cgroups::an_emulated_debian_12_has_cgroups_v1,
            cgroups::an_emulated_debian_13_has_cgroups_v2,
            systems::an_emulated_arm64_member_runs_beside_others,
            systems::an_emulated_machine_has_selinux_and_firewalls
        ]
        .map(|test| trial(test).with_ignored_flag(true)),
    );
    let ended =
        libtest_mimic::run(&arguments, labs.chain(released).chain(bench).chain(pure.into_iter().map(trial)).collect());
    if let (Some(page), false) = (std::env::var_os("ETCD_HA_LAB_FAULTS_PAGE"), ended.has_failed()) {
        faults::publish(page.as_ref());
    }
    ended.exit_code()
}
