import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Machine, type MachineHost } from '../../build/vm/machine/host/machine.ts'
import { median } from './timing.ts'

/** Times are seconds from starting QEMU. */
export interface BootTimes {
  /** A login prompt stands on the console. */
  login: number
  /** All services are up, the health checks have passed, the slot is marked good. */
  complete: number
  idleMemoryMiB?: number
}

/** For a start on a slow host. */
export const BOOT_TIMEOUT_MS = 400_000
/** Memory is looked at this often, while nobody is logged in, until it stays where it is. */
const SAMPLE_SECONDS = 5
const SAMPLES = 16
/** The figure is the median of the last samples. */
const SETTLED_SAMPLES = 6
/** For the guest to have taken its samples. */
const SAMPLING_TIMEOUT_MS = (SAMPLE_SECONDS * SAMPLES + 60) * 1000

/** `measureBoot` boots a fresh disk. With `idle` the machine then stays up until its memory is measured. */
export async function measureBoot(
  image: string,
  host: MachineHost,
  { idle, ...options }: { memoryMiB?: number; idle?: boolean },
): Promise<BootTimes> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-bench-'))
  try {
    const started = performance.now()
    await using machine = await Machine.start(
      { name: 'bench', folder, disk: { base: image, format: 'raw' }, ...options },
      host,
    )
    const since = () => (performance.now() - started) / 1000
    const login = machine.console
      .waitBoot(1, boot => boot.login === true, { timeoutMs: BOOT_TIMEOUT_MS, what: 'a login prompt' })
      .then(since)
    const complete = machine.waitBoot({ timeoutMs: BOOT_TIMEOUT_MS, ssh: false }).then(since)
    const [loginSeconds, completeSeconds] = await Promise.all([login, complete])
    const times = { login: loginSeconds, complete: completeSeconds }
    return idle ? { ...times, idleMemoryMiB: await measureIdleMemory(machine) } : times
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

/**
 * MemTotal − MemAvailable in MiB when nothing happens. The guest takes the samples by itself, so that no login and no
 * SSH connection is counted.
 */
export async function measureIdleMemory(machine: Machine): Promise<number> {
  await machine.ssh.waitReady(BOOT_TIMEOUT_MS)
  const loop = `for i in $(seq ${SAMPLES}); do sleep ${SAMPLE_SECONDS}; cat /proc/meminfo; done`
  const script = `(${loop}) > /run/idle.part; mv /run/idle.part /run/idle`
  // The file of an earlier measurement would be read in place of this one's.
  const begin = `sudo rm -f /run/idle; sudo systemd-run --quiet --collect --unit=idle-memory sh -c '${script}'`
  await machine.ssh.output(begin)
  // A fixed pause: polling by SSH would be counted in the samples.
  await new Promise(resolve => setTimeout(resolve, SAMPLE_SECONDS * SAMPLES * 1000))
  const text = await machine.ssh.output('until test -e /run/idle; do sleep 1; done; cat /run/idle', {
    timeoutMs: SAMPLING_TIMEOUT_MS,
  })
  return settledMemory(text)
}

/** `settledMemory` returns the MiB in use, from repeated readings of /proc/meminfo. */
export function settledMemory(text: string): number {
  const values = (key: string) =>
    [...text.matchAll(new RegExp(`^${key}:\\s+(\\d+) kB$`, 'gm'))].map(match => Number(match[1]))
  const available = values('MemAvailable')
  const used = values('MemTotal').map((total, index) => (total - available[index]!) / 1024)
  return Math.round(median(used.slice(-SETTLED_SAMPLES)) * 10) / 10
}
