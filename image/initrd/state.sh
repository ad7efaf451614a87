# Part of init: mounts STATE, and lays it over the root.

S=/sysroot/state
# docs/protocols/state-snapshot.md, "Devices"
ORIGIN=orlop-origin

# STATE: repaired as far as that goes without asking, then with yes to every question. When it still cannot be
# mounted the machine comes up with an empty state in memory and says so: restarting would burn the tries of both
# slots for a fault that no slot can cure, and making a new file system would destroy what a person may yet save.
# Services whose identity lives on STATE must not start then: ConditionPathExists=!/run/orlop/state-lost.
mount_state() {
  device=/dev/$(part "$disk" STATE)
  if ! open_state; then
    lose_state
    run_in_root /usr/lib/orlop/encryption/access restore
    return
  fi
  unguard # a check of a large disk takes as long as it takes
  e2fsck -p "$device" > /run/orlop/fsck.log 2>&1
  code=$?
  # A superblock torn between its two sectors is replaced by its copy, but after it has replayed the journal e2fsck
  # may stumble over the torn one again (and ends with 12); the next round then finds the journal done. The copy may
  # call clean what it has old bitmaps of: hence a full check.
  rounds=0
  while [ $((code & ~3)) -ne 0 ] && [ $rounds -lt $FSCK_ROUNDS ]; do
    note "e2fsck of $device exited with $code, trying harder"
    e2fsck -f -y "$device" >> /run/orlop/fsck.log 2>&1
    code=$?
    rounds=$((rounds + 1))
  done
  guard "mounting state" $PHASE_SECONDS
  map_state && mount_ext4 /dev/mapper/$ORIGIN && return
  unmap_state
  mount_ext4 "$device" && note "STATE is mounted without $ORIGIN, and can have no snapshot; see /run/orlop/origin.log" && return
  echo "$device cannot be mounted; see /run/orlop/fsck.log" > /run/orlop/state-lost
  lose_state
  [ "$device" != /dev/mapper/orlop-state ] || run_in_root /usr/lib/orlop/encryption/access restore
}

mount_ext4() {
  mount -t ext4 -o noatime,errors=remount-ro "$1" $S
}

# A snapshot needs a device whose table can be replaced while it is mounted. Until then it passes each sector on.
map_state() {
  node=$(readlink -f "$device") && read -r sectors < "/sys/class/block/${node##*/}/size" &&
    dmsetup create $ORIGIN --noudevsync --table "0 $sectors linear $node 0" || return 1
  # udev expects a link where dmsetup may have made a node.
  for mapped in /sys/block/dm-*; do
    read -r name < "$mapped/dm/name" && [ "$name" = $ORIGIN ] && ln -sf "../${mapped##*/}" /dev/mapper/$ORIGIN && return
  done
  return 1
} 2> /run/orlop/origin.log

# The mapping would keep mount and e2fsck from the device below it.
unmap_state() {
  dmsetup remove --noudevsync $ORIGIN
  rm -f /dev/mapper/$ORIGIN
} 2>> /run/orlop/origin.log

# A snapshot ends with the power, but its file stays. The file is immutable, and busybox cannot change that.
remove_snapshot_file() {
  [ -e $S/snapshot.cow ] || return 0
  chroot /sysroot /usr/bin/chattr -i /state/snapshot.cow
  rm -f $S/snapshot.cow && sync || say "cannot remove /state/snapshot.cow; run 'sudo state-snapshot clean'"
}

lose_state() {
  say "slot=$slot state lost: $(cat /run/orlop/state-lost) (running on an empty state in memory)"
  mkdir -p /run/issue.d
  printf '%s\n\n' "STATE is not mounted, and changes are kept in memory alone: $(cat /run/orlop/state-lost)" > /run/issue.d/30-state-lost.issue
  mount_memory_state
}

# Half of what is free: a root in memory has taken its part already.
mount_memory_state() {
  free=$(sed -n 's/^MemAvailable: *\([0-9]*\) kB$/\1/p' /proc/meminfo)
  mount -t tmpfs -o "mode=0755,size=$((free / 2))k" state /sysroot/state || fail "cannot mount a state in memory"
}

# `orlop cluster` appends /seed to the initrd: the network, host key and logins of a server, laid out as STATE.
take_seed() {
  [ ! -d /seed ] || cp -a /seed $S/install || fail "cannot copy /seed"
}

# A full STATE must still let the system start and the administrator in. /usr/lib/orlop/reserve-state makes the reserve,
# and reports that STATE is full.
RESERVE_MIB=32
RESERVE_INODES=128
is_full() {
  set -- $(stat -f -c '%a %S %d' $S)
  [ $(($1 * $2 >> 20)) -lt $RESERVE_MIB ] || [ "$3" -lt $RESERVE_INODES ]
}

give_up_reserve() {
  [ -d $S/reserve ] && is_full || return 0
  rm -rf $S/reserve
  sync
  say "STATE is full, and its reserve is released"
}

# Runs a script of the root on STATE, and says what it says.
run_in_root() {
  unguard # removing many files takes as long as it takes, and the prompt for a key has its own bounds
  for name in dev proc sys run; do mount --bind /$name /sysroot/$name; done
  chroot /sysroot /usr/bin/env PATH=/usr/sbin:/usr/bin "$@" 2>&1 | while read -r line; do say "$line"; done
  umount /sysroot/dev /sysroot/proc /sysroot/sys /sysroot/run
  guard "mounting state" $PHASE_SECONDS
}

# orlop.reset=1 acts once, until a boot goes without it: a command line that is stored must not reset at every boot.
reset_if_asked() {
  if [ "$(arg orlop.reset)" != 1 ]; then
    [ -e $S/reset-by-cmdline ] && rm $S/reset-by-cmdline
  elif [ -e $S/reset-by-cmdline ]; then
    say "orlop.reset=1 is ignored, because it has acted already: take it off the kernel command line"
  elif mkdir -p $S/install && touch $S/install/reset && sync; then
    touch $S/reset-by-cmdline
  else
    say "orlop.reset=1 is ignored, because STATE has no room for the request"
  fi
  [ -e $S/install/reset ] && run_in_root /usr/lib/orlop/reset-state
}

# The first start fills var before etc.upper, so a STATE with only the second has lost its var, as to e2fsck. A new one
# would start etcd empty, and its record of wipes would let the configuration wipe the data disks again.
need_var() {
  [ ! -d $S/var ] && [ -d $S/etc.upper ] || return 0
  echo "$device has lost its folder var; restore it from lost+found there, or boot with orlop.reset=1" > /run/orlop/state-lost
  umount $S
  unmap_state
  lose_state
  [ "$device" != /dev/mapper/orlop-state ] || run_in_root /usr/lib/orlop/encryption/access restore
}

# A disk that starts in a virtual machine with another UUID is a clone. On real hardware a new UUID is a new mainboard,
# and EC2 on Xen changes it at each start. A cloud's instance ID is not used, because Proxmox changes it with the
# cloud-init settings.
notice_clone() {
  [ -e /sys/class/dmi/id/product_uuid ] && read -r uuid < /sys/class/dmi/id/product_uuid || return 0
  stored=
  [ -e $S/identity/uuid ] && read -r stored < $S/identity/uuid
  [ "$uuid" = "$stored" ] && [ ! -d "$S/identity/former/$uuid" ] && return
  grep -qw hypervisor /proc/cpuinfo || return 0
  case $uuid in ec2* | ????2?ec-*) grep -qsx xen /sys/hypervisor/type && return ;; esac
  if [ -n "$stored" ]; then
    run_in_root /usr/lib/orlop/change-identity "$uuid"
  else
    mkdir -p $S/identity && echo "$uuid" > $S/identity/uuid.new && sync && mv $S/identity/uuid.new $S/identity/uuid
  fi
}

# First start: a copy under another name is renamed when all of it is on the disk, so a power cut leaves either
# nothing (and the next start begins again) or everything. Over it goes what orlop-install has left for this machine.
fill() {
  [ -d "$S/$1" ] && return
  rm -rf "$S/$1.new"
  if [ -d "$2" ]; then cp -a "$2" "$S/$1.new"; else mkdir "$S/$1.new"; fi || fail "cannot fill state/$1"
  if [ -d "$S/install/$1" ]; then cp -a "$S/install/$1/." "$S/$1.new" || fail "cannot fill state/$1"; fi
  chmod "$3" "$S/$1.new"
  sync
  mv "$S/$1.new" "$S/$1" || fail "cannot fill state/$1"
  sync
}

# The first start makes etc.work last, and a reset removes it. A folder that is missing beside it was therefore lost, as
# to e2fsck. Nothing is deleted by filling it, and only a machine that starts lets a person in to look for the files.
report_lost_folders() {
  [ -d $S/etc.work ] || return 0
  for name in home root etc.upper; do
    [ ! -d $S/$name ] || continue
    problem="STATE has lost the files of /${name%.upper}, which starts as in the image; look for them in /state/lost+found"
    say "$problem"
    mkdir -p /run/issue.d
    printf '%s\n\n' "$problem" >> /run/issue.d/30-lost-folders.issue
  done
}

# /etc: what an administrator changes lies over the image's files. index=off lets the lower layer be another image
# after an update; redirects and metacopy stay off so that the upper layer is plain files whoever mounts it.
mount_overlays() {
  report_lost_folders
  fill var /sysroot/usr/share/factory/var 0755
  fill home /sysroot/home 0755
  fill root /sysroot/root 0700
  fill etc.upper /nothing 0755
  fill etc.work /nothing 0700
  rm -rf "$S/install"
  mount -t overlay -o lowerdir=/sysroot/etc,upperdir=$S/etc.upper,workdir=$S/etc.work,index=off,metacopy=off,redirect_dir=nofollow,xino=off etc /sysroot/etc \
    || mount_etc_read_only || fail "cannot lay state over /etc"
  for name in var home root; do mount --bind "$S/$name" "/sysroot/$name" || fail "cannot mount /$name"; done
  mount_var_folders
}

# A writable overlay needs a few inodes and blocks at its start, which a full STATE whose reserve is spent may not have.
mount_etc_read_only() {
  is_full && mount -t overlay -o ro,lowerdir=$S/etc.upper:/sysroot/etc,metacopy=off,redirect_dir=nofollow,xino=off etc /sysroot/etc || return 1
  problem="/etc is read-only, because STATE had no room at boot: clean up, then restart"
  say "$problem"
  mkdir -p /run/issue.d
  printf '%s\n\n' "$problem" > /run/issue.d/30-etc-read-only.issue
}

# These are mounts and not links, because systemd refuses a mount point behind a link. /var is shared, so a disk on
# /mnt/data also shows on /var/mnt/data, and the other way round. A folder for which the administrator has a mount of
# their own stays free: systemd would take ours for it.
mount_var_folders() {
  mount --make-shared /sysroot/var
  for name in opt srv mnt media; do
    [ -s "/sysroot/etc/systemd/system/$name.mount" ] && continue
    [ -s /sysroot/etc/fstab ] && grep -qE "^[[:space:]]*[^#[:space:]]+[[:space:]]+/$name/?[[:space:]]" /sysroot/etc/fstab && continue
    [ -e "/sysroot/var/$name" ] || mkdir -m 0755 "/sysroot/var/$name"
    # The administrator may have made it a link, which must be followed inside the root.
    source=/var/$name
    [ -L "/sysroot$source" ] && source=$(chroot /sysroot /usr/bin/readlink -f "$source")
    [ -n "$source" ] && mount --bind "/sysroot$source" "/sysroot/$name" || say "/$name is empty and read-only: /var/$name is not a folder"
  done
}
