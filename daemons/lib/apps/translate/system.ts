// The paths that every machine has. Any other that a service mounts below these folders is the app's, or one machine's.

import { isWithin } from './paths.ts'

const words = (text: string): string[] => text.trim().split(/\s+/)

/** The names in the image's /etc, and those that a machine or an extension writes there about itself. */
const ETC = words(`
  apparmor bash.bashrc binfmt.d ca-certificates cifs-utils containerd coreos credstore credstore.encrypted crypttab
  dbus-1 debian_version depmod.d docker environment exports extensions fleet fstab gai.conf ganesha group gshadow gss
  host.conf hostname hosts idmapd.conf integritytab iscsi issue issue.net kernel ld.so.cache ld.so.conf ld.so.conf.d
  locale.conf localtime login.defs luks lvm machine-id machine-info mdadm mke2fs.conf modprobe.d modules-load.d motd
  mtab nfs.conf nftables.conf nsswitch.conf oem-release orlop os-release pam.conf pam.d passwd profile profile.d
  protocols qemu resolv.conf runit security selinux services shadow shells skel ssh subgid subuid sudo.conf sudoers
  sudoers.d sysctl.d systemd timezone tmpfiles.d udev veritytab vim vmware-tools xattr.conf
  default/locale default/useradd ssl/certs`)
/** Published files mount these to learn about the host, and mean nothing of their own by them. */
const ETC_ELSEWHERE = words(`
  TZ hostid lsb-release redhat-release system-release ssl/cert.pem ssl/openssl.cnf pki/ca-trust pki/tls/certs`)
const LOGS = words('journal private btmp wtmp lastlog audit auth.log dmesg kern.log messages secure syslog')
const RUN = words(`
  appd.sock apps containerd dbus docker docker.pid docker.sock fleet fleet.sock lock log mesh.sock metadata netns orlop
  systemd udev utmp xtables.lock`)
const DEVICES = words(`
  console fd full fuse kmsg log loop-control mqueue net null ptmx pts random shm stderr stdin stdout tty urandom zero`)

/** `isAppPath` tells whether a path below /etc or /var/log is an app's data, because the system has nothing there. */
export function isAppPath(path: string): boolean {
  return isForeign(path, '/etc', [...ETC, ...ETC_ELSEWHERE]) || isForeign(path, '/var/log', LOGS)
}

/**
 * `mayBeAdded` tells whether a path lies inside a folder of the system's /etc, like a certificate in /etc/ssl/certs.
 * It configures the machine, so it does not move with an app, but another machine may lack it.
 */
export function mayBeAdded(path: string): boolean {
  return ETC.some(name => path.startsWith(`/etc/${name}/`))
}

/** `isRuntimePath` tells whether a path is in one machine's memory, and only there if a program has put it there. */
export function isRuntimePath(path: string): boolean {
  const real = path.replace(/^\/var\/run\//, '/run/')
  return isForeign(real, '/run', RUN) || isForeign(real, '/tmp', []) || isForeign(real, '/dev/shm', [])
}

/** `isHardware` tells whether a path is, or shows, a device that other machines may lack. */
export function isHardware(path: string): boolean {
  return path === '/dev' || isForeign(path, '/dev', DEVICES)
}

/** `isInVolume` tells whether a path leads into one of Docker's volumes, past Docker. */
export function isInVolume(path: string): boolean {
  return path.startsWith('/var/lib/docker/volumes/')
}

/** A folder above one of the system's names, such as /etc/ssl, is the system's too. */
function isForeign(path: string, folder: string, names: readonly string[]): boolean {
  const isNear = (name: string): boolean =>
    isWithin(path, `${folder}/${name}`) || isWithin(`${folder}/${name}`, path)
  return path.startsWith(`${folder}/`) && !names.some(isNear)
}
