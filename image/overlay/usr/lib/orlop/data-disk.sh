# Part of mount.ext4, umount.ext4 and on-data-disk: the device of the mapper that lies between an ext4 data disk and its
# file system, so that it can have snapshots. docs/protocols/state-snapshot.md, "Data disks"
#
# Tests set ORLOP_HEALTH_ROOT to a folder that stands for the machine.

root=${ORLOP_HEALTH_ROOT-}
blocks=$root/sys/class/block
locks=$root/run/orlop/disks
# The kernel removes a closed device within milliseconds.
removal_polls=100

# Sets `disk` to the kernel's name for a path below /dev.
find_disk() {
  case $1 in /dev/*) ;; *) return 1 ;; esac
  disk=$(readlink -f "$root$1") && disk=${disk##*/} && [ -e "$blocks/$disk/size" ]
}

# Sets `map` to the kernel's name for the device on `disk`. Its name alone could be that of a disk which is gone.
find_map() {
  for map in "$blocks/$disk"/holders/dm-*; do
    map=${map##*/}
    { read -r name < "$blocks/$map/dm/name"; } 2> /dev/null && [ "$name" = "orlop-data-$disk" ] && return 0
  done
  return 1
}

# Prints the table that passes each sector of `disk` on.
linear_table() {
  read -r sectors < "$blocks/$disk/size" && read -r number < "$blocks/$disk/dev" && echo "0 $sectors linear $number 0"
}

# Waits until `map` has let go of its disk, unless something still uses it.
await_removal() {
  polls=0
  while [ -e "$blocks/$map" ] && [ $((polls += 1)) -le $removal_polls ]; do
    case $(dmsetup info --columns --noheadings --options open "orlop-data-$disk" 2> /dev/null) in *[1-9]*) return ;; esac
    sleep 0.05
  done
}

# Runs a command for which the path $1 is `map`. Nobody else sees that, but the command's mounts reach the caller.
as_map() {
  unshare --mount --propagation unchanged sh -c \
    'mount -i -n --make-private /dev && mount -i -n --bind "$1" "$2" && shift 2 && exec "$@"' sh "/dev/$map" "$@"
}
