# For the scripts that reset a machine and give a clone its identity.

# The files that no two machines may share. Each is made again when it is missing.
IDENTITY=(
  /etc/machine-id
  /etc/ssh/ssh_host_{ed25519,ecdsa,rsa}_key{,.pub}
  /etc/iscsi/initiatorname.iscsi
  /var/lib/docker/engine-id
  /var/lib/docker/swarm
  /var/lib/mesh
  /var/lib/systemd/credential.secret
  /var/lib/systemd/random-seed
)

# A reset keeps the installed user data, or nobody would get in; the record of wiped disks, or that user data would wipe
# them again; and what the updater knows of the slots and of revoked keys and versions.
KEPT_BY_RESET=(
  /var/lib/coreos-install/user_data
  /var/lib/coreos-vagrant/vagrantfile-user-data
  /var/lib/orlop/wiped
  /var/lib/update_engine
)

# The place of a path on STATE.
on_state() {
  case $1 in /etc | /etc/*) echo "/etc.upper${1#/etc}" ;; *) echo "$1" ;; esac
}
