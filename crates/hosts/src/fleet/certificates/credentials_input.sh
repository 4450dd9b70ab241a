# shellcheck shell=sh
# inputs: CA_SIZE CERTIFICATE_SIZE HAS_LOGIN KEY_SIZE
# Reads CA, certificate and key from the beginning of stdin into the descriptors 3 to 5. Those are deleted files on tmpfs, so that
# nothing is left however the script ends. Pipes are not possible, because etcdctl opens the files for every handshake.
umask 077
folder=
for place in /dev/shm /run; do
  if [ "$(stat -f -c %T "$place" 2>/dev/null)" = tmpfs ]; then
    folder=$(mktemp -d "$place/etcd-ha.XXXXXXXXXX") && break
  fi
done
if [ -z "$folder" ]; then echo 'neither in /dev/shm nor in /run can a file be kept in memory' >&2; exit 1; fi
trap 'rm -rf "$folder"' EXIT
exec 3<>"$folder/ca" 4<>"$folder/certificate" 5<>"$folder/key"
rm -rf "$folder"
trap - EXIT
umask 022
head -c "$CA_SIZE" >&3
head -c "$CERTIFICATE_SIZE" >&4
head -c "$KEY_SIZE" >&5
unset ETCDCTL_API ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
export NO_PROXY='*'
# etcdctl takes a password only in an argument, which all users can read, or in its environment.
if [ "$HAS_LOGIN" = true ]; then IFS= read -r ETCDCTL_USER; export ETCDCTL_USER; fi
