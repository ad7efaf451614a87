# Part of init: mounts the root through dm-verity.

# The hash tree follows the data on the same device, without superblock: hash_start is the number of data blocks. A block
# that is not what it was, and one that the disk cannot read, restart the machine.
mount_root() { # mount_root DEVICE
  source=$1
  mkdir -p /dev/mapper
  [ -e /dev/mapper/control ] || mknod /dev/mapper/control c 10 236
  table="0 $((blocks * 8)) verity 1 $source $source 4096 4096 $blocks $blocks sha256 $hash $salt 2 restart_on_corruption restart_on_error"
  dmsetup create root --readonly --noudevsync --table "$table" > /run/orlop/verity.log 2>&1 || fail "verity: $(tail -n 1 /run/orlop/verity.log)"
  [ -e /dev/mapper/root ] || dmsetup mknodes
  mount -t erofs -o ro /dev/mapper/root /sysroot || fail "cannot mount the root on $source"
  read_ahead
}

# Until systemd starts its first units only one processor works. Another one unpacks the large files that each boot reads
# anyway. The process ends by itself, and a file that a variant lacks does no harm.
read_ahead() {
  [ -e /sys/devices/system/cpu/cpu1 ] || return 0
  (
    trap - EXIT
    cd /sysroot/usr && exec cat lib/*-gnu/systemd/*.so lib/*-gnu/libcrypto.so.? lib/*-gnu/libstdc++.so.? bin/udevadm \
      lib/systemd/systemd-*d sbin/sshd lib/openssh/sshd-* bin/bash
  ) < /dev/null > /dev/null 2>&1 &
}

# Blocks that a root of so many data blocks has with its hash tree: each block of the tree holds 128 hashes.
root_blocks() {
  level=$1
  total=$1
  while [ "$level" -gt 1 ]; do
    level=$(((level + 127) / 128))
    total=$((total + level))
  done
  echo "$total"
}

# find_root_file reports an incomplete root from the network at once, because reading it would only restart the machine.
# The kernel unpacks the initrd into a tmpfs of half the memory unless told otherwise, and goes on when that is full.
find_root_file() {
  [ -e /root.verity ] || fail "no orlop.slot on the kernel command line, and no root in this initrd: load orlop-VERSION.initrd, all of it"
  read -r hash salt blocks < /root.verity
  size=$(stat -c %s /root.img 2> /dev/null || echo 0)
  whole=$(($(root_blocks "$blocks") * 4096))
  # The kernel gives a file its size before its data: the end of one that was cut reads as zeros.
  [ "$size" -ge "$whole" ] && [ "$(tail -c 4096 /root.img | tr -d '\000' | wc -c)" -gt 0 ] && return
  here=$(($(stat -c %b /root.img 2> /dev/null || echo 0) * 512))
  found="$((here >> 20)) of $((whole >> 20)) MiB"
  case " $CMDLINE " in
    *" rootfstype=ramfs "*) fail "the root is incomplete, $found: was the initrd loaded to its end, and does the machine have 448 MiB of memory (576 for the variant metal)?" ;;
    *) fail "the root is incomplete, $found: give the machine more memory, or the kernel rootfstype=ramfs" ;;
  esac
}
