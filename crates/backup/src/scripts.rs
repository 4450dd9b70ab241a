//! The scripts that handle backups, with their inputs.

use hosts::host::{AS_USER, UNTRUSTED, VISIBLE};
use model::host::{ENTER, RECEIVE};

common::scripts! {
    /// Functions for the folders in which a member has kept backups.
    MemberFoldersScript { cluster, job, spec_file, folder_list } = [include_str!("catalog/member_folders/known.sh")];
    /// Adds the folders with backups to the host's list.
    NoteFoldersScript in MemberFoldersScript {} = [include_str!("catalog/member_folders/note.sh")];
    /// Functions that read a member's write-ahead log. The caller appends a call.
    DownloadLogScript { account, wal, marks } = [ENTER, UNTRUSTED, AS_USER, include_str!("rewind/download.sh")];
    /// Functions that turn a copy of a member's data into a snapshot. The caller appends a call.
    SalvageScript { account, unit, etcd, member, data, wal, copy, quota, logger, limit } =
        [ENTER, AS_USER, include_str!("take/salvage.sh")];
    /// Prints the size and the name of each file in a folder.
    ListBackupsScript { folder } = [
        VISIBLE,
        "require_visible \"$FOLDER\"\n",
        "[ ! -e \"$FOLDER\" ] || { cd \"$FOLDER\"; find . -maxdepth 1 -type f -exec stat -c '%s %n' {} +; }\n",
    ];
    /// Stores its input as a file in a folder of backups.
    StoreBackupScript { folder, name, sha256, replace } = [RECEIVE];
    /// Deletes a file, and the marks that the members' job keeps beside it.
    DeleteBackupScript { folder, name } = ["rm -f \"$FOLDER/$NAME\" \"$FOLDER/.$NAME\".*\n"];
    /// Runs an etcd on the controller, for a drill or a rewind, until its input ends.
    PrivateEtcdScript {
        work, programs, archive, snapshot, files, memory, log_lines, cluster_options, restore_options, server_options,
    } = [include_str!("programs.sh"), include_str!("private_etcd.sh")];
}
