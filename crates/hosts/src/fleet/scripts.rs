//! The scripts that the fleet runs on its hosts, with their inputs.

use crate::host::{AS_USER, MARK_CONNECTIONS, ORIGIN, SUDO_LOG, UNTRUSTED, WAL_HEAD};
use model::host::{APPEND_TO_LOG, ENTER, RECEIVE};

common::scripts! {
    /// Prints the member's CA, and a client certificate with its key.
    ReadAccessScript { config, job, withheld, layout1_mark, found_ca, found_certificate, found_key } =
        [ENTER, SUDO_LOG, include_str!("certificates/access.sh")];
    /// Stores a backup that a member sends over SSH. It is a file of the backup job, so its text must not change.
    ReceiveFromMemberScript { folder, replace } = ["# provided: NAME SHA256\nset -eu\nread -r NAME SHA256\n", RECEIVE];
    /// Tells the backup job that its encrypted backups can be decrypted.
    NoteDecryptionScript { job, taken } = [ENTER, include_str!("records/decryption.sh")];
    /// Stores the login of the backup job's own user.
    StoreJobLoginScript { job } = [ENTER, include_str!("users/job_login.sh")];
    /// Notes that the member's client connections have to be closed.
    MarkConnectionsScript { connection_mark, has_unmarked_host } = [MARK_CONNECTIONS, include_str!("users/mark.sh")];
    /// Closes the member's client connections, and removes their mark if they are gone.
    CloseConnectionsScript { connection_mark, filter, process, are_all_hosts_marked } =
        [include_str!("users/close_connections.sh"), include_str!("users/unmark.sh")];
    /// Removes that mark.
    UnmarkConnectionsScript { connection_mark, are_all_hosts_marked } = [include_str!("users/unmark.sh")];
    /// Prints the controller's address, and the connections that the filter selects.
    ListClientsScript { filter } = [ORIGIN, "echo \"$from\"\nss -Htnp state established \"( $FILTER )\"\n"];
    /// Prints a compressed snapshot. [`ReadCredentialsScript`] may precede it.
    CompressedSnapshotScript { active, endpoint } = [UNTRUSTED, include_str!("data/compressed_snapshot.sh")];
    /// Reads the credentials for etcdctl from the beginning of its input.
    ReadCredentialsScript { ca_size, certificate_size, key_size, has_login } = [include_str!("certificates/credentials_input.sh")];
    /// Prints the size of a database, and one part of it.
    ReadDatabaseScript { file, size, part } = [
        "[ -f \"$FILE\" ] || exit 0\nstat -L -c %s \"$FILE\"\n",
        "dd if=\"$FILE\" bs=\"$SIZE\" skip=\"$PART\" count=1 2>/dev/null | base64 -w 0\n",
    ];
    /// Prints the databases, logs and archives that nothing uses.
    FindUnusedFilesScript { account, data, is_data_unused, wal, trash, old_data, restore_data, limit, wants_snapshots } =
        [UNTRUSTED, SUDO_LOG, WAL_HEAD, include_str!("data/unused_files.sh")];
    /// Prints the errors that etcd's own tool finds in a database.
    ExamineDatabaseScript { account, bin, database, limit } = [AS_USER, include_str!("data/examine.sh")];
    /// Prints the log lines that have one of the words.
    ExcerptScript { unit, file, account, may_be_pod, since, until, words } = [AS_USER, include_str!("journals/excerpt.sh")];
    /// Prints the key of a CA that another tool has set up.
    ReadCaKeyScript { file } = [ENTER, "read_file \"$FILE\" | head -c 65536\n"];
    /// Replaces a certificate that another tool has set up.
    ReplaceCertificateScript { file, certificate, config } = [ENTER, include_str!("certificates/found_certificates.sh")];
    /// Prints a certificate and its key, with a NUL between them.
    ReadPeerCertificateScript { certificate, key } =
        [ENTER, "read_file \"$CERTIFICATE\"; printf '\\0'; read_file \"$KEY\"\n"];
    /// Appends a record to the host's log of runs.
    AppendNoteScript { file, folder, note, copies, size_limit } = [ORIGIN, ENTER, APPEND_TO_LOG, include_str!("records/note.sh")];
    /// Prints the login of the backup job.
    ReadJobLoginScript { job } = [ENTER, include_str!("users/read_job_login.sh")];
    /// Notes the last trial restore that has passed.
    NoteDrillScript { unit, drill } = [ENTER, include_str!("records/drill.sh")];
    /// Replaces the list of the hosts that a restore left out.
    WriteLeftOutScript { config, list } = [ENTER, include_str!("health/left_out.sh")];
    /// Records that the restored member was not compared with the backup.
    MarkUncomparedScript { config } =
        [ENTER, "enter_config \"$CONFIG\"\nrequire_own\n: >restore/uncompared\nsync restore/uncompared restore\n"];
    /// Prints a line if the host has that record.
    ReadUncomparedScript { config } = ["if [ -e \"$CONFIG/restore/uncompared\" ]; then echo yes; fi\n"];
    /// Appends lines to the record of the PKI.
    AppendPkiRecordScript { config, added } = [ENTER, include_str!("certificates/pki_record.sh")];
    /// Asks a member for a linearizable read.
    AskQuorumScript { account, config, etcdctl, endpoint, confirmed } = [UNTRUSTED, AS_USER, include_str!("health/quorum.sh")];
    /// Prints the changes of etcd's v2 store. Most clusters have none, and then the output has nothing that sudo must not log.
    V2KeysScript { snap, wal, most } = [
        UNTRUSTED,
        SUDO_LOG,
        "v2_changes() {\n",
        include_str!("data/v2_keys.sh"),
        "}\nchanges=$(v2_changes)\n",
        "if [ -n \"$changes\" ]; then refuse_logged_output; printf '%s\\n' \"$changes\"; fi\n",
    ];
    /// Prints the unit's `SubState`, which is `start` until its process says that it is ready.
    ReadUnitPhaseScript { unit } = ["systemctl show \"$UNIT\" -p SubState --value\n"];
    /// Prints parts of the newest WAL file through a filter.
    ReadWalScript { folder, size, part, count, filter } = [UNTRUSTED, include_str!("data/read_wal.sh")];
}
