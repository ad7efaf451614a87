import { printable } from '#lib/printable.ts'

/** Why KVM is not used, and what the user can do about it. */
export interface KvmProblem {
  cause: string
  cure: string
  /** The next try may succeed without a change of the host. */
  isTemporary?: boolean
}

/** The facts that explain why /dev/kvm cannot be opened. */
export interface KvmHost {
  /** The error of opening it, such as `ENOENT`. */
  code: string
  /** The flags of /proc/cpuinfo. */
  cpuFlags: readonly string[]
  isWsl: boolean
  isContainer: boolean
  /** The group that may use the device, unless that is root or none. */
  group: string | undefined
}

export interface ProbeFailure {
  stderr: string
  /** The time limit, if the guest ran into it. */
  timeoutMs?: number
  /** A signal from outside ended QEMU, such as that of Ctrl-C or of the OOM killer. */
  isKilled?: boolean
}

/** QEMU prints this when KVM gives up on a guest. It then pauses the guest and does not exit. */
export const STOPPED = /KVM internal error.*\n|KVM: entry failed.*\n|kvm run failed.*\n/

export const SWITCHED_OFF: KvmProblem = { cause: 'ORLOP_ACCEL is tcg', cure: 'unset it to try KVM' }

/** There is no kernel to try KVM with. */
export const NOT_TRIED: KvmProblem = {
  cause: 'it can be tested only with a raw image of Orlop',
  cure: 'start a machine from one first, or set ORLOP_ACCEL=kvm',
}

const BUSY = /Device or resource busy/
const SHORTAGE =
  /Cannot allocate memory|temporarily unavailable|Interrupted system call|No space left|terminating on signal/
const MESSAGE_LENGTH_MAX = 200

/** The line that `orlop up` prints. */
export function kvmLine({ cause, cure }: KvmProblem): string {
  return `KVM is not used, so machines run about ten times slower: ${cause}; ${cure}`
}

/** A warning when the value of `ORLOP_ACCEL` is invalid. */
export function settingProblem(value: string | undefined): string | undefined {
  if (!value || value === 'kvm' || value === 'tcg') return undefined
  return `ORLOP_ACCEL='${printable(value)}' is ignored; set it to kvm or tcg`
}

/** Explains why /dev/kvm cannot be opened. */
export function adviseOnDevice({ code, cpuFlags, isWsl, isContainer, group }: KvmHost): KvmProblem {
  const module = cpuFlags.includes('vmx') ? 'kvm_intel' : cpuFlags.includes('svm') ? 'kvm_amd' : undefined
  if (code === 'EACCES') {
    const join = `sudo usermod -aG ${group ?? 'kvm'} $USER`
    const share = group === undefined ? 'sudo chgrp kvm /dev/kvm && sudo chmod 660 /dev/kvm && ' : ''
    return { cause: 'you have no permission for /dev/kvm', cure: `run \`${share}${join}\` and log in again` }
  }
  const cause = code === 'ENOENT' ? '/dev/kvm is missing' : `/dev/kvm cannot be opened (${code})`
  if (module !== undefined) {
    const cure = isContainer
      ? 'start this container with --device /dev/kvm'
      : `run \`sudo modprobe ${module}\`, and if that fails turn on virtualization in the firmware's setup`
    return { cause, cure }
  }
  const lacking = `${cause}, and the processor offers no virtualization`
  if (isWsl)
    return {
      cause: lacking,
      cure: 'set nestedVirtualization=true under [wsl2] in .wslconfig, then run `wsl --shutdown`',
    }
  if (cpuFlags.includes('hypervisor'))
    return { cause: lacking, cure: 'this host is a virtual machine: turn on nested virtualization for it' }
  return { cause: lacking, cure: "turn on VT-x or AMD-V (SVM) in the firmware's setup" }
}

/** Explains why a test guest did not run under KVM. */
export function adviseOnProbe({ stderr, timeoutMs, isKilled }: ProbeFailure): KvmProblem {
  if (BUSY.test(stderr)) {
    const cause = 'another hypervisor is using the processor'
    return { cause, cure: 'stop your VirtualBox or VMware machines, then start again', isTemporary: true }
  }
  const stopped = STOPPED.exec(stderr)?.[0]
  if (timeoutMs !== undefined && stopped === undefined) {
    const cure = 'start again when the host is less busy, or set ORLOP_ACCEL to kvm or tcg to skip the test'
    return { cause: `a test guest did not start within ${timeoutMs / 1000} s`, cure, isTemporary: true }
  }
  const line = stopped ?? stderr.split('\n').find(one => one.trim() !== '' && !one.includes('warning:'))
  const said = line === undefined ? '' : ` (QEMU: ${printable(line).trim().slice(0, MESSAGE_LENGTH_MAX)})`
  const cause = `a test guest failed${said}`
  if (isKilled || SHORTAGE.test(stderr))
    return { cause, cure: 'the next start tries again', isTemporary: true }
  return {
    cause,
    cure: 'if this host is a virtual machine, check its nested virtualization; ORLOP_ACCEL=kvm skips the test',
  }
}
