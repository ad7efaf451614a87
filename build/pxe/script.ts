import { type Arch, consoleWords } from '#lib/architecture.ts'
import type { Caller, Profile } from './machines.ts'

/** The inputs of a script apart from the machine's profile. */
export interface Place {
  /** The URL at which the machine reaches this server, without a trailing slash. */
  base: string
  /** The name of the image, such as `orlop-0.1.0`. */
  image: string
  arch?: Arch | undefined
}

/** Seconds that a message stays on a screen before the machine tries its next device. */
const MESSAGE_SECONDS = 30

/**
 * Returns the first script of every machine, which sends a second request that identifies the machine. With UEFI an
 * iPXE that was loaded by the firmware has no address yet.
 */
export function firstScript(base: string): string {
  return lines(
    '#!ipxe',
    `isset \${netX/ip} || dhcp`,
    `chain --replace ${base}/boot.ipxe?mac=\${netX/mac:hexhyp}&uuid=\${uuid} ||`,
    `echo Orlop: the boot server has no script for \${netX/mac} (\${uuid}). Add it to machines.yml.`,
    `sleep ${MESSAGE_SECONDS}`,
    'exit 1',
  )
}

/** The same parameters as on an image's disk, except that the initial file system needs room for the root image. */
export function memoryWords(arch?: Arch): string {
  return `rootfstype=ramfs console=tty0 ${consoleWords(arch)} panic=5 quiet loglevel=4 ro`
}

/** The script of one machine. */
export function machineScript(profile: Profile, caller: Caller, place: Place): string {
  return profile.boot === 'disk' ? diskScript() : kernelScript(profile, caller, place)
}

/** With BIOS iPXE starts the disk itself; with UEFI the firmware goes on with its next device when this one fails. */
function diskScript(): string {
  return lines(
    '#!ipxe',
    'echo Orlop: this machine starts from its disk.',
    `iseq \${platform} efi && exit 1 ||`,
    'sanboot --no-describe --drive 0x80',
  )
}

function kernelScript(profile: Profile, caller: Caller, { base, image, arch }: Place): string {
  const words = [`initrd=${image}.initrd`, memoryWords(arch), ...configuration(profile, caller, base)]
  if (profile.hostname !== undefined) words.push(`systemd.hostname=${profile.hostname}`)
  if (profile.kernel !== '') words.push(profile.kernel)
  return lines(
    '#!ipxe',
    `kernel ${base}/files/${image}.vmlinuz ${words.join(' ')}`,
    `initrd ${base}/files/${image}.initrd`,
    'boot ||',
    // docs/pxe.md, "UEFI with little memory"
    'echo Orlop: the kernel did not start. If memory ran out, give this machine 1 GiB, or kernel: mem=1T in machines.yml.',
    `sleep ${MESSAGE_SECONDS}`,
    'exit 1',
  )
}

/** The kernel arguments that lead the machine, or the system that it installs, to its user-data. */
function configuration({ boot, disk, userData }: Profile, caller: Caller, base: string): string[] {
  const query = queryOf(caller)
  const url = `${base}/user-data?${query}`
  if (boot !== 'install') return userData === undefined ? [] : [`cloud-config-url=${url}`]
  return [
    `coreos.inst.install_dev=${disk}`,
    ...(userData === undefined ? [] : [`coreos.inst.user_data_url=${url}`]),
    `orlop.files=${base}/files`,
    `orlop.installed=${base}/installed?${query}`,
  ]
}

function queryOf({ mac, uuid }: Caller): string {
  return uuid === undefined ? `mac=${mac}` : `mac=${mac}&uuid=${uuid}`
}

function lines(...all: string[]): string {
  return `${all.join('\n')}\n`
}
