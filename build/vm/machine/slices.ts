import { smbiosArguments } from './credentials.ts'

/**
 * `SLICE_NS` is how long a process of an emulated guest runs before the next one may. QEMU empties its caches of
 * addresses at each switch, and the kernel's usual slice ends before they have filled again.
 */
const SLICE_NS = 30_000_000

const UNIT = 'orlop-emulated.service'
const SCHEDULER = '/sys/kernel/debug/sched'
const STEPS = [
  'mount -t debugfs debugfs /sys/kernel/debug',
  `echo ${SLICE_NS} > ${SCHEDULER}/base_slice_ns`,
  `echo NO_WAKEUP_PREEMPTION > ${SCHEDULER}/features`,
]

// Only this unit sees debugfs. A kernel under Secure Boot refuses the settings, which is not a failure of the boot.
const CREDENTIALS = {
  [`systemd.extra-unit.${UNIT}`]: `[Unit]
Description=Give processes longer turns on an emulated processor
DefaultDependencies=no

[Service]
Type=oneshot
RemainAfterExit=yes
PrivateMounts=yes
ExecStart=-/bin/sh -c "${STEPS.join('; ')}"
`,
  'systemd.unit-dropin.sysinit.target': `[Unit]\nWants=${UNIT}\n`,
}

/** `longSliceArguments` makes QEMU hand the guest a unit that lengthens its time slices. */
export function longSliceArguments(): string[] {
  return smbiosArguments(CREDENTIALS)
}
