import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { smbiosArguments } from './credentials.ts'

/** The subsystems of the devices that `orlop up` attaches, and of those in /dev that every program uses. */
const SUBSYSTEMS = 'block input mem misc net nvme pci platform rtc scsi virtio watchdog'.split(' ')
/** Devices of subsystems that are too large to trigger whole. The last is the power button, for `orlop halt`. */
const DEVICES = ['/dev/tty', '/dev/ptmx', '/sys/bus/acpi/drivers/button/*:00']

const TRIGGER = 'udevadm trigger --action=add --prioritized-subsystem=module,block,tpmrm,net,tty,input'
/** A user's rules may be about any device, so a machine that has some gets systemd's own command. */
const coldplug = (serial: string): string[] => [
  `for rules in /etc/udev/rules.d/*.rules; do test -e $$rules && exec ${TRIGGER} --type=all; done`,
  `${TRIGGER} ${SUBSYSTEMS.map(name => `-s ${name}`).join(' ')}`,
  `exec ${TRIGGER} /dev/${serial} ${DEVICES.join(' ')}`,
]

/**
 * `leanArguments` spares a guest the work for hardware that it lacks, which is a tenth of an emulated boot: udev hears
 * of some 60 devices in place of 500, and nobody is logged in on the screen.
 */
export function leanArguments(arch: Arch = DEFAULT_ARCH): string[] {
  const script = coldplug(ARCHITECTURES[arch].consoles.at(-1)!).join('; ')
  return smbiosArguments({
    'systemd.unit-dropin.systemd-udev-trigger.service': `[Service]\nExecStart=\nExecStart=-/bin/sh -c "${script}"\n`,
    'systemd.unit-dropin.getty@tty1.service': '[Unit]\nConditionVirtualization=no\n',
  })
}
