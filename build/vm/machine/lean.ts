import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { smbiosArguments } from './credentials.ts'

/** The subsystems of the devices that `orlop up` attaches, and of those in /dev that every program uses. */
const SUBSYSTEMS = 'block input mem misc net nvme pci platform rtc scsi virtio watchdog'.split(' ')
/** Devices of subsystems that are too large to trigger whole. */
const DEVICES = ['/dev/tty', '/dev/ptmx']
/** The power button of each of QEMU's boards, for `orlop halt`. */
const BUTTONS = { pc: 'LNXPWRBN:00', other: 'PNP0C0C:00' }
/** A PC's bridge to ISA would load four modules for a second watchdog. */
const NO_BRIDGE = '--attr-nomatch=class=0x060100'

const TRIGGER = 'udevadm trigger --action=add --prioritized-subsystem=module,block,tpmrm,net,tty,input'
/** A user's rules may be about any device, so a machine that has some gets systemd's own command. */
const coldplug = (serial: string, button: string): string[] => [
  `for rules in /etc/udev/rules.d/*.rules; do test -e $$rules && exec ${TRIGGER} --type=all; done`,
  `${TRIGGER} ${NO_BRIDGE} ${SUBSYSTEMS.map(name => `-s ${name}`).join(' ')}`,
  `exec ${TRIGGER} /dev/${serial} ${DEVICES.join(' ')} /sys/bus/acpi/devices/${button}`,
]

/** systemd's own command, with a pause. A login starts a second systemd, for the user, and most consoles are never used. */
const GETTY = `/sbin/agetty --login-pause -o '-- \\\\u' --noreset --noclear --keep-baud 115200,57600,38400,9600 - \${TERM}`
const NEVER = '[Unit]\nConditionVirtualization=no\n'

/**
 * `leanArguments` spares a guest the work for hardware and people that are not there: udev hears of some 60 devices in
 * place of 500, nobody is logged in on the screen, and the serial console logs in only after Enter.
 */
export function leanArguments(arch: Arch = DEFAULT_ARCH): string[] {
  const { consoles, hasBios } = ARCHITECTURES[arch]
  const serial = consoles.at(-1)!
  const script = coldplug(serial, hasBios ? BUTTONS.pc : BUTTONS.other).join('; ')
  return smbiosArguments({
    'systemd.unit-dropin.systemd-udev-trigger.service': `[Service]\nExecStart=\nExecStart=-/bin/sh -c "${script}"\n`,
    'systemd.unit-dropin.getty@tty1.service': NEVER,
    'systemd.unit-dropin.orlop-addresses.service': NEVER,
    [`systemd.unit-dropin.serial-getty@${serial}.service`]: `[Service]\nExecStart=\nExecStart=-${GETTY}\n`,
  })
}
