// The settings that make a service root on its machine, and so on all: docs/apps-access.md. They are read from the
// requests to Docker, which the revisions of every release have.

import { mountsOf } from '../mounted.ts'
import type { Revision, Service, Volume } from '../revision.ts'
import { cleanPath, isWithin, overlaps } from './paths.ts'
import { isAppPath } from './system.ts'

interface HostConfig {
  Privileged?: boolean
  NetworkMode?: string
  PidMode?: string
  CapAdd?: string[]
  SecurityOpt?: string[]
  MaskedPaths?: string[]
  Devices?: { PathOnHost: string }[]
}

const words = (text: string): string[] => text.trim().split(/\s+/)

const REASONS_SHOWN = 8
/** Each reaches the kernel's memory, the disks or the security module. `NET_ADMIN` and `SYS_PTRACE` end at the container. */
const CAPABILITIES = words(
  'ALL BPF DAC_READ_SEARCH MAC_ADMIN MAC_OVERRIDE PERFMON SYS_ADMIN SYS_MODULE SYS_RAWIO',
)
/** Disks and memory. Docker gives a container all devices in a folder. */
const RAW_DEVICE =
  /^\/dev($|\/((sd|vd|xvd|hd)[a-z]+\d*|(nvme|mmcblk|md|dm-|loop|nbd|pmem|sg)\d\w*|k?mem|port|root)$|\/(block|bsg|disk|mapper|md)(\/|$))/
/** A volume may well be a disk of its own, so only the usual names of the system's disk count. */
const SYSTEM_DISK =
  /^\/dev\/((s|v|xv)da\d*|(nvme0n1|mmcblk0)(p\d+)?|(mapper|disk\/by-\w*label)\/(state|efi.*))$/i
/** `:ro` does not help with these: a socket still takes orders, and a secret can be read. */
const SOCKETS_AND_SECRETS = words(`
  /run/docker.sock /run/docker /run/containerd /run/fleet.sock /run/appd.sock /run/mesh.sock /run/systemd/private
  /run/dbus/system_bus_socket /run/udev/control /run/credentials /etc/orlop/mesh.json /var/lib/mesh /var/lib/etcd
  /var/lib/appd /var/lib/orlop /var/lib/orlop-builder /var/lib/coreos-install /var/lib/coreos-cloudinit /state
  /media/configdrive /media/configvirtfs`)
/** Root runs, loads or obeys what is written here. /usr and /lib are read-only on every machine. */
const OBEYED = words(`
  /boot /proc/sys /sys/kernel /sys/firmware /sys/module /opt/bin /usr/share/oem /etc/ld.so.preload /root
  /home/core/.ssh /home/core/.bashrc /run/systemd/system /run/systemd/transient /run/udev/rules.d /run/fleet /run/mesh
  /run/orlop /run/extensions /var/lib/extensions /var/lib/containerd /var/lib/update_engine /var/lib/update-server`)
const KERNEL_FOLDERS = new Map([
  ['proc', '/proc'],
  ['sysfs', '/sys'],
  ['devtmpfs', '/dev'],
])
/** The rest of the system's /etc configures programs that run as root. Many files mount these without `:ro`. */
const HARMLESS_IN_ETC =
  /^\/etc\/(localtime|timezone|TZ|machine-id|hostid|hostname|hosts|resolv\.conf|\w+-release|debian_version|issue|motd|mtab|locale\.conf|services|protocols|ssl|pki|ca-certificates)(\/|$)/

/** `rootReasons` names the settings by which a service can act as root, in Compose's words. Most have none. */
export function rootReasons(service: Service, revision: Revision): string[] {
  const { Labels = {}, HostConfig = {} } = service.container ?? {}
  const host = HostConfig as HostConfig
  const capabilities = (host.CapAdd ?? []).map(name => name.toUpperCase().replace(/^CAP_/, ''))
  const unconfined = [
    ...(host.SecurityOpt ?? []).flatMap(
      option => /^(seccomp|apparmor)[=:]unconfined$/.exec(option)?.[1] ?? [],
    ),
    ...(host.MaskedPaths?.length === 0 ? ['systempaths'] : []),
  ]
  const devices = (host.Devices ?? []).map(({ PathOnHost }) => cleanPath(PathOnHost) ?? '')
  const reasons = [
    host.Privileged && 'privileged',
    service.postStart?.some(({ Privileged }) => Privileged) && 'a privileged post_start',
    service.preStop?.some(({ Privileged }) => Privileged) && 'a privileged pre_stop',
    (Labels as Record<string, string>)['orlop.trusted'] === 'true' && 'the label orlop.trusted',
    host.NetworkMode === 'host' && 'network_mode: host',
    host.PidMode === 'host' && 'pid: host',
    ...capabilities.map(name => CAPABILITIES.includes(name) && `cap_add: ${name}`),
    ...unconfined.map(name => `security_opt: ${name}=unconfined`),
    ...devices.map(path => RAW_DEVICE.test(path) && `the device ${path}`),
    ...mountReasons(service, revision),
  ]
  return [...new Set(reasons.filter(reason => typeof reason === 'string'))]
}

function mountReasons(service: Service, revision: Revision): string[] {
  const volumes = [...revision.data.filter(datum => datum.kind === 'volume'), ...service.volumes]
  return mountsOf({ ...revision, services: [service] }).flatMap(({ key, isWritable }) => {
    if (key.startsWith('/')) return pathReason(key, isWritable) ?? []
    const { options = {} } = volumes.find(({ name }) => key === `volume ${name}`) ?? {}
    const isReadOnly = !isWritable || (options.o ?? '').split(',').includes('ro')
    return pathsBehind(options).flatMap(path => {
      const reason = SYSTEM_DISK.test(path) ? `a mount of ${path}` : pathReason(path, !isReadOnly)
      return reason === undefined ? [] : `${reason}, as the ${key}`
    })
  })
}

/** Docker hands `driver_opts` to mount(2), so a volume can show any path of the machine. */
function pathsBehind({ type = '', device = '', o = '' }: NonNullable<Volume['options']>): string[] {
  const isBind = /(^|,)r?bind(,|$)/.test(o)
  const layers = [...o.matchAll(/(?:lower|upper)dir=([^,]*)/g)].flatMap(([, paths]) => paths!.split(':'))
  const ofKernel = isBind ? undefined : KERNEL_FOLDERS.get(type)
  // The device of a network volume is a path of its server.
  const own = isBind || device.startsWith('/dev/') ? [device] : []
  return [...own, ...layers, ofKernel ?? ''].flatMap(path => cleanPath(path) ?? [])
}

function pathReason(given: string, isWritable: boolean): string | undefined {
  const path = given.replace(/^\/var\/run(?=\/|$)/, '/run')
  if (SOCKETS_AND_SECRETS.some(other => overlaps(path, other))) return `a mount of ${given}`
  return isWritable && isObeyed(path) ? `a writable mount of ${given}` : undefined
}

function isObeyed(path: string): boolean {
  // A container that may write /dev can put a file of its own in the place of a device.
  if (path === '/dev' || OBEYED.some(other => overlaps(path, other))) return true
  if (isWithin(path, '/etc')) return !isAppPath(path) && !HARMLESS_IN_ETC.test(path)
  // Docker's records say which container is privileged.
  return isWithin(path, '/var/lib/docker') && !isWithin(path, '/var/lib/docker/volumes')
}

/** `rootText` says why a service is root. */
export function rootText(reasons: readonly string[]): string {
  const more = reasons.length - REASONS_SHOWN
  return `can act as root on all machines, by ${reasons.slice(0, REASONS_SHOWN).join('; ')}${more > 0 ? `; and ${more} more` : ''}`
}

/** `rootNotes` has a line for each service that is root. */
export function rootNotes(revision: Revision): string[] {
  return revision.services.flatMap(service => {
    const reasons = rootReasons(service, revision)
    return reasons.length === 0 ? [] : `${service.name} ${rootText(reasons)}`
  })
}
