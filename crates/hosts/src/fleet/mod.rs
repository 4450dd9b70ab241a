//! The hosts of a run, their members, and the files on the controller.
//!
//! [`Fleet`] owns the caches of a pass. A function takes the parts of it that it uses, or a [`HostHandle`]. It takes the whole fleet only if it
//! uses most parts, or makes a change that outdates the caches.

mod certificates;
mod connections;
mod controller;
mod data;
mod error;
mod events;
mod facts;
mod health;
mod host_handle;
mod journals;
mod members;
mod options;
mod records;
pub mod scripts;
mod state;
pub mod users;

pub use certificates::access::{MemberCredentials, admin_access};
pub use certificates::credentials_input;
pub use certificates::found_certificates::renew_adopted_certificates;
pub use certificates::in_manifest::{add_certificates_to_manifest, encrypt_record_in_manifest};
pub use certificates::local_pki::summarize_pki;
pub(crate) use certificates::member_certificate::load_peer_access;
pub use certificates::pki_record::{
    PkiRecordScope, has_certificates_on_hosts, is_pki_older_than_backup, list_recorded_clients,
    list_unrecorded_clients, merge_pki_records, record_leaving_member, update_pki_records,
};
pub use connections::Connections;
pub use connections::boot::{reboot_controller_if_requested, wait_for_boot};
pub use controller::Controller;
pub use controller::backup_job::load_backup_job;
pub use controller::certified_names::{NameClaim, certificate_names};
pub use controller::passwords::read_client_password;
pub use controller::pki_inputs::{PkiInputs, PkiMemory, Purpose};
pub use controller::secrets::{NeededSecrets, join_missing_secrets, list_missing_credentials_of_targets};
pub use data::database::{read_cluster_and_revisions_from_file, read_cluster_from_database, read_cluster_from_file};
pub use data::encryption::{check_backup_identity, encrypt_backup_file};
pub use data::examine::is_log_cut;
pub use data::snapshot::{Taken, download_snapshot, find_cluster_with_most_answers, on_disk};
pub use data::survivors::{has_usable_database, survivors};
pub use data::unused_files::{SearchFor, UnusedFile, UnusedFiles, UnusedKind, find_unused_files};
pub use data::v2_keys::{V2Keys, find_old_v2_keys, find_v2_keys};
pub use data::wals::{MemberWals, read_all_wals, read_member_wal, read_wal_in_folder};
pub use error::{LONGEST, TaskError, TurnError, blocking};
pub use facts::cache::{FactsCache, make_observer, ports};
pub use health::cache::HealthCache;
pub use health::left_out::write_left_out_hosts;
pub use health::quorum::find_hosts_in_quorum;
pub use health::starting::wait_for_starting_members;
pub use health::verdict::Depth;
pub use host_handle::HostHandle;
pub use journals::excerpt::{Excerpt, read_log_excerpts};
pub use journals::why::{find_cause_in_journals, read_close_up};
pub use members::client_addresses::list_connected_clients;
pub use members::clients::{MemberClients, first_that_answers};
pub use members::endpoints::test_endpoint;
pub use members::handshakes::test_handshakes;
pub use members::leader::{call_leader, leader_url};
pub use members::member_list::{change_member_list, remove_from_member_list};
pub use members::peer_hash::ask_peer_port_for_hash;
pub use options::FleetOptions;
pub use records::copies::{
    LogsByHost, add_history_to_manifest, complete_logs, read_logs_of_observed_hosts, unite_copies, unpack_history,
};
pub use records::first_spec::store_first_specs;
pub use records::git::read_commit_of_inventory;
pub use records::host_log::{Note, file as host_log_file, read_host_log, read_past_runs};
pub use records::old_copy::{DeployExtent, refuse_old_copy};
pub use records::recorder::RunRecorder;
pub use records::removed_users::find_removed_users;
pub use records::uncompared::{read_uncompared_members, record_uncompared_members};
pub use rpc::peer::HashRequest;
pub use state::Fleet;
pub use state::explain_missing_certificates;
pub use state::survey::SurveyedCluster;
