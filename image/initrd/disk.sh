# Part of init: loads drivers and finds the disk that the machine was started from.

# MODULES lists the modules that every machine needs, and faster checksums that only some processors support. The
# kernel asks for most of them itself by /sbin/modprobe, one process each.
MODULES="crc32c_generic erofs dm_verity overlay ext4 vfat nls_cp437 nls_ascii sha256_ssse3 crc32c_intel sha2_ce"

# Drivers for every device that has shown itself. Called again only when new ones have.
load_drivers() {
  found=$(cat /sys/bus/*/devices/*/modalias 2> /dev/null | grep -v "[ '\"]" | sort -u)
  # A card has no file "modalias", so its arrival shows only in the list of cards.
  seen_now="$found $(echo /sys/bus/mmc/devices/*)"
  [ "$seen_now" = "$drivers_for" ] && return
  drivers_for=$seen_now
  # Controllers wait for their disks, and the file systems load meanwhile. No alias leads to the drivers of SCSI disks
  # and of SD and eMMC cards.
  [ -e /sys/bus/mmc ] && cards=mmc_block
  echo "$found" | xargs modprobe -a -q sd_mod $cards 2> /dev/null &
  modprobe -a -q $MODULES 2> /dev/null
  wait $!
}

# The partition of a disk with this label: part DISK LABEL → name. Without other programs: it runs often.
part() {
  for uevent in "/sys/block/$1/$1"*/uevent; do
    [ -e "$uevent" ] || continue
    name=
    label=
    while IFS='=' read -r key value; do
      case $key in DEVNAME) name=$value ;; PARTNAME) label=$value ;; esac
    done < "$uevent"
    if [ "$label" = "$2" ]; then
      echo "$name"
      return
    fi
  done
}

# Disks that carry an installation with this slot.
disks_with_slot() {
  for disk in /sys/block/*; do
    disk=${disk##*/}
    [ -n "$(part "$disk" ESP)" ] && [ -n "$(part "$disk" "$root_label")" ] && [ -n "$(part "$disk" STATE)" ] && echo "$disk"
  done
}

# Whether GRUB started from this disk: it stored the tries it left there just before it passed the same number to us.
# Other disks with the same slot have their own count, 3 when their system is healthy.
booted_from() {
  [ -z "$tries" ] && return 0
  mount -t vfat -o ro "/dev/$(part "$1" ESP)" /mnt 2> /dev/null || return 1
  stored=$(sed -n "s/^${slot}_tries=//p" /mnt/grub/grubenv 2> /dev/null | head -n 1)
  umount /mnt
  [ "$stored" = "$tries" ]
}

# Whether the top block of the hash tree on this disk is that of our root: parameters name one build exactly.
has_root() {
  salt_bytes=$(echo "$salt" | sed 's/../\\x&/g')
  sum=$({ printf "$salt_bytes"; dd if="/dev/$(part "$1" "$root_label")" bs=4096 skip="$blocks" count=1 2> /dev/null; } | sha256sum)
  [ "${sum%% *}" = "$hash" ]
}

# Keeps of the disks named those for which a test holds: those_that TEST DISK…
those_that() {
  test=$1
  shift
  for disk in "$@"; do "$test" "$disk" && echo "$disk"; done
}

# Finds the disk we were started from, within DISK_SECONDS. With several installations in one machine (a stick that
# was just copied to the disk beside it) the wrong STATE must never be used: GRUB's count decides, then the hash of
# the root; when two disks still look alike, neither is touched.
find_disk() {
  waited=0 # in fifths of a second
  while :; do
    load_drivers
    seen=$(disks_with_slot)
    right=$([ -n "$seen" ] && those_that booted_from $seen)
    [ -n "$right" ] && break
    # A disk is there but its count differs: GRUB could not store it, or the right disk is slow.
    [ -n "$seen" ] && [ "$waited" -ge $((SETTLE_SECONDS * 5)) ] && right=$seen && note "the count of tries is on no disk" && break
    [ "$waited" -ge $((DISK_SECONDS * 5)) ] && fail "no disk with $root_label and STATE within $DISK_SECONDS seconds"
    sleep 0.2
    waited=$((waited + 1))
  done
  case $right in
    *[[:space:]]*)
      note "several disks carry slot $slot:" $right
      same=$right
      right=$(those_that has_root $same)
      case $right in '' | *[[:space:]]*) fail "several disks carry this system and cannot be told apart:" $same ;; esac
      ;;
  esac
  disk=$right
}

link_partitions() {
  for label in BIOS ESP ROOT-A ROOT-B OEM STATE; do
    name=$(part "$disk" $label)
    [ -n "$name" ] && ln -s "/dev/$name" "/run/orlop/dev/$(echo $label | tr A-Z a-z)"
  done
}
