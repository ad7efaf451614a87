import { ARCHITECTURES, type Arch } from '#lib/architecture.ts'
import type { Firmware } from '../../../../build/vm/machine/arguments.ts'
import { type Link, NAME_SERVER, type NetworkKind } from './addresses.ts'
import { BOOT_UUID, type Suite } from './debian.ts'
import type { RootKind } from './disks.ts'

/** `Order` is what a customer asks the hoster for. The default is the first value of each choice. */
export interface Order {
  /** The public SSH key that may log in. */
  key: string
  firmware?: Firmware
  network?: NetworkKind
  /** Adds a card in a private network. */
  secondCard?: boolean
  suite?: Suite
  /**
   * `md` is RAID1 over two disks, /boot included. `lvm` is a logical volume, and needs bookworm. `split` has GRUB and /boot
   * on the first disk, and / on the second. Only `plain` can do without BIOS.
   */
  root?: RootKind
  /** The server starts in rescue mode: from a disk with bookworm, beside which its own is attached. */
  rescue?: boolean
  /** The hoster starts Debian's kernel from outside, whatever the disk holds. */
  hostKernel?: boolean
  /** `sudo` gives the key to the user `admin`, whose sudo wants a password, and turns root's login off. */
  login?: 'root' | 'sudo'
  /** Adds a disk with ext4 that is not mounted. */
  dataDisk?: boolean
  memoryMib?: number
  /** 8 by default. Debian uses no more than that. */
  diskGib?: number
  cpus?: number
  /** An ISO image. The server gets an empty disk instead of Debian, and boots the disc until the disk can boot. */
  disc?: string
}

export const SUDO_PASSWORD = 'correct horse 7'
/** The network card's slot on the PCI bus, which gives it its name. */
export const CARD_SLOT = 2
export const SECOND_CARD_SLOT = 9
const SECOND_CARD = `enp0s${SECOND_CARD_SLOT}`
const CARD = `enp0s${CARD_SLOT}`
const CARD_SECONDS_MAX = 120

const ADD_ADMIN = `useradd --create-home --shell /bin/bash --groups sudo admin
echo 'admin:${SUDO_PASSWORD}' | chpasswd --crypt-method SHA512
echo 'PermitRootLogin no' > /etc/ssh/sshd_config.d/hoster.conf`

const MOUNT_BOOT = `rm -r /boot/*
echo 'UUID=${BOOT_UUID} /boot ext4 defaults 0 2' >> /etc/fstab
mount /boot`

const addBootEntry = (arch: Arch) => `mkdir -p /boot/efi
echo "UUID=$(blkid -o value -s UUID /dev/vda2) /boot/efi vfat umask=0077 0 0" >> /etc/fstab
mount /boot/efi
mountpoint -q /sys/firmware/efi/efivars || mount -t efivarfs efivarfs /sys/firmware/efi/efivars
efibootmgr --quiet --create --disk /dev/vda --part 2 --label debian --loader '\\EFI\\debian\\grub${ARCHITECTURES[arch].efi}.efi'
rm -r /boot/efi/EFI/BOOT`

/** `setupScript` returns the shell script with which a server's first boot applies the order. */
export function setupScript(order: Order, name: string, link: Link, hostKey: string, arch: Arch): string {
  const [user, home] = order.login === 'sudo' ? ['admin', '/home/admin'] : ['root', '/root']
  const cards = order.secondCard ? [CARD, SECOND_CARD] : [CARD]
  const second = order.secondCard
    ? `iface ${SECOND_CARD} inet static\n  address ${link.second.address}/24`
    : ''
  const write = (path: string, text: string) => `cat > ${path} <<'END'\n${text.trim()}\nEND`
  return `${order.login === 'sudo' ? ADD_ADMIN : ''}
${order.firmware === 'uefi' ? addBootEntry(arch) : ''}
${order.root === 'split' ? MOUNT_BOOT : ''}
echo ${name} > /etc/hostname
echo ${name} > /proc/sys/kernel/hostname
${write('/etc/hosts', `127.0.0.1 localhost\n127.0.1.1 ${name}\n::1 localhost`)}
${write('/etc/network/interfaces', `auto lo ${cards.join(' ')}\niface lo inet loopback\n\n${stanzas(link)}\n\n${second}`)}
${link.network === 'static' ? write('/etc/resolv.conf', `nameserver ${NAME_SERVER}`) : ''}
umask 077
mkdir -p ${home}/.ssh
${write(`${home}/.ssh/authorized_keys`, order.key)}
chown -R ${user}: ${home}/.ssh
${write('/etc/ssh/ssh_host_ed25519_key', hostKey)}
ssh-keygen -y -f /etc/ssh/ssh_host_ed25519_key > /etc/ssh/ssh_host_ed25519_key.pub
chmod 644 /etc/ssh/ssh_host_ed25519_key.pub
sync
# ifupdown did not wait for the card, because it had no settings for one.
udevadm wait --timeout=${CARD_SECONDS_MAX} ${cards.map(card => `/sys/class/net/${card}`).join(' ')}
`
}

function stanzas({ network, address, address6, gateway }: Link): string {
  if (network !== 'static') return `iface ${CARD} inet dhcp`
  return `iface ${CARD} inet static
  address ${address}/32
  gateway ${gateway}
  pointopoint ${gateway}

iface ${CARD} inet6 static
  address ${address6}/64
  gateway fe80::1
  dad-attempts 0`
}
