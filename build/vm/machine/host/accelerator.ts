import { spawn } from 'node:child_process'
import { mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Arch, DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readUpTo } from '#lib/host/files.ts'
import { fieldsIn } from '#lib/object.ts'
import { decodePrimary, SECTOR, SECTORS_BEHIND } from '../../../disk/gpt.ts'
import { comma, isPc, qemuProgram } from '../arguments.ts'
import {
  adviseOnProbe,
  type KvmProblem,
  kvmLine,
  NOT_TRIED,
  type ProbeFailure,
  STOPPED,
  SWITCHED_OFF,
  settingProblem,
} from '../kvm.ts'
import { PROBE_EXIT_STATUS, probeSector } from '../probe-sector.ts'
import { deviceProblem } from './kvm-device.ts'
import type { Programs } from './programs.ts'

/** KVM runs the guest on the processor. TCG translates its code: ten times slower, but it works everywhere. */
export type Accelerator = 'kvm' | 'tcg'

/** A working accelerator runs the probe in a tenth of a second. */
const PROBE_TIMEOUT_MS = 3000
/** A working accelerator boots a kernel and its initrd in three seconds. */
const KERNEL_TIMEOUT_MS = 30_000
/** These timeouts are for KVM. */
const SLOWER: Record<Accelerator, number> = { kvm: 1, tcg: 10 }
const KERNEL_MEMORY_MIB = 512
/** The text that an image's initrd prints on the console once it has found its root. */
const KERNEL_RUNS = 'ORLOP: initrd slot='
const CONSOLE_BYTES_MAX = 1024 * 1024
/** A partition that images of ours have. */
const ROOT_LABEL = 'ROOT-A'
/** The file in the cache that keeps the result of the probes. If it cannot be read, they run again. */
const ANSWER = 'accelerator.json'

/** The accelerator, and one line for the user when it is not KVM or a setting is ignored. */
export interface Acceleration {
  accelerator: Accelerator
  note?: string
}

/** The results of this process by question and image, so that machines that start together get the same one. */
const tried = new Map<string, Promise<KvmProblem | undefined>>()

/** The accelerator that `chooseAcceleration` chooses. */
export async function chooseAccelerator(
  programs: Programs,
  cacheFolder: string,
  image: string | undefined,
): Promise<Accelerator> {
  return (await chooseAcceleration(programs, cacheFolder, image)).accelerator
}

/**
 * KVM if it really runs guests here, else TCG. `ORLOP_ACCEL` (kvm or tcg) overrides. The probes are programs for a PC:
 * on other hosts a usable /dev/kvm is trusted.
 *
 * @param image a raw image; one that is not ours is not tried
 */
export async function chooseAcceleration(
  programs: Programs,
  cacheFolder: string,
  image: string | undefined,
  arch: Arch = DEFAULT_ARCH,
): Promise<Acceleration> {
  if (arch !== OWN_ARCH)
    return { accelerator: 'tcg', note: `This host is ${OWN_ARCH}, so ${arch} machines are emulated.` }
  const chosen = process.env.ORLOP_ACCEL
  if (chosen === 'kvm') return { accelerator: chosen }
  const problem =
    chosen === 'tcg'
      ? SWITCHED_OFF
      : ((await deviceProblem()) ?? (isPc(arch) ? await tryOnce(programs, cacheFolder, image) : undefined))
  const notes = [settingProblem(chosen), problem && kvmLine(problem)].filter(note => note !== undefined)
  const accelerator = problem === undefined ? 'kvm' : 'tcg'
  return notes.length === 0 ? { accelerator } : { accelerator, note: notes.join('\n') }
}

function tryOnce(
  programs: Programs,
  cacheFolder: string,
  image: string | undefined,
): Promise<KvmProblem | undefined> {
  const key = JSON.stringify([programs.command(qemuProgram(), []).file, cacheFolder, image])
  if (!tried.has(key)) tried.set(key, tryKvm(programs, cacheFolder, image))
  return tried.get(key)!
}

/**
 * Tries KVM by booting: a sector first, which fails at once where nothing works, then the kernel of an image, because
 * some hosts run the one and stop at an instruction of the other. The result holds until the host boots again, unless
 * it is a timeout or a busy device.
 *
 * @returns undefined when KVM works
 */
export async function tryKvm(
  programs: Programs,
  cacheFolder: string,
  image: string | undefined,
): Promise<KvmProblem | undefined> {
  const question = `${await thisBoot()} ${programs.command(qemuProgram(), []).file}`
  const path = join(cacheFolder, ANSWER)
  const text = await readFile(path, 'utf8').catch(() => '')
  const known = parseAnswer(text, question)
  if (known === 'kvm') return undefined
  // An older Orlop kept no cause, so its `tcg` may stand for a timeout.
  const kept = known === 'tcg' ? parseProblem(text) : undefined
  if (kept !== undefined) return kept
  let failure = await runSector(programs, 'kvm', 'host')
  if (failure === undefined) {
    if (image === undefined || !(await isOurs(image))) return NOT_TRIED
    failure = await runKernel(programs, 'kvm', 'host', image)
  }
  const problem = failure && adviseOnProbe(failure)
  // Without `accelerator` the file decides nothing, but `orlop doctor` still shows the cause.
  const accelerator = problem === undefined ? 'kvm' : problem.isTemporary ? undefined : 'tcg'
  await mkdir(cacheFolder, { recursive: true })
  await replaceFile(path, `${JSON.stringify({ question, accelerator, ...problem })}\n`)
  return problem
}

/** The result of the last probe since the host booted: `kvm`, why it failed, or undefined when there was none. */
export async function lastProbe(cacheFolder: string): Promise<'kvm' | KvmProblem | undefined> {
  const text = await readFile(join(cacheFolder, ANSWER), 'utf8').catch(() => '')
  const { question, accelerator } = fieldsIn(text)
  if (!String(question).startsWith(`${await thisBoot()} `)) return undefined
  return accelerator === 'kvm' ? accelerator : parseProblem(text)
}

async function thisBoot(): Promise<string> {
  return `kernel ${(await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => '')).trim()}`
}

/** Returns the cached accelerator if the text is valid and was stored for this `question`. */
export function parseAnswer(text: string, question: string): Accelerator | undefined {
  const { question: asked, accelerator } = fieldsIn(text)
  return asked === question && (accelerator === 'kvm' || accelerator === 'tcg') ? accelerator : undefined
}

function parseProblem(text: string): KvmProblem | undefined {
  const { cause, cure } = fieldsIn(text)
  return typeof cause === 'string' && typeof cure === 'string' ? { cause, cure } : undefined
}

/** `probe` tells whether a guest that enters 64-bit mode runs to its end under this accelerator. */
export async function probe(programs: Programs, accelerator: Accelerator, cpu: string): Promise<boolean> {
  return (await runSector(programs, accelerator, cpu)) === undefined
}

/** `probeKernel` tells whether the kernel of an image comes up under this accelerator. The image is not written to. */
export async function probeKernel(
  programs: Programs,
  accelerator: Accelerator,
  cpu: string,
  image: string,
): Promise<boolean> {
  return (await runKernel(programs, accelerator, cpu, image)) === undefined
}

async function runSector(
  programs: Programs,
  accelerator: Accelerator,
  cpu: string,
): Promise<ProbeFailure | undefined> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-probe-'))
  try {
    const sector = join(folder, 'sector')
    await writeFile(sector, probeSector())
    // biome-ignore format: a flag and its value belong on one line
    return await runProbe(programs, { accelerator, cpu, memoryMiB: 64, timeoutMs: PROBE_TIMEOUT_MS * SLOWER[accelerator] }, [
      '-device', 'isa-debug-exit,iobase=0xf4,iosize=4', '-no-reboot',
      '-drive', `file=${comma(sector)},format=raw,if=ide,snapshot=on`,
    ])
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

function runKernel(
  programs: Programs,
  accelerator: Accelerator,
  cpu: string,
  image: string,
): Promise<ProbeFailure | undefined> {
  const how = {
    accelerator,
    cpu,
    memoryMiB: KERNEL_MEMORY_MIB,
    timeoutMs: KERNEL_TIMEOUT_MS * SLOWER[accelerator],
  }
  const drive = `file=${comma(image)},format=raw,if=virtio,snapshot=on`
  return runProbe(programs, how, ['-no-reboot', '-serial', 'stdio', '-monitor', 'none', '-drive', drive])
}

interface ProbeHow {
  accelerator: Accelerator
  cpu: string
  memoryMiB: number
  timeoutMs: number
}

/** Runs a guest until it exits with the probe's status or prints the initrd's marker. Returns undefined on success. */
function runProbe(
  programs: Programs,
  { accelerator, cpu, memoryMiB, timeoutMs }: ProbeHow,
  more: readonly string[],
): Promise<ProbeFailure | undefined> {
  // biome-ignore format: a flag and its value belong on one line
  const { file, args, env } = programs.command(qemuProgram(), [
    ...programs.dataFolders.flatMap(data => ['-L', data]),
    '-accel', accelerator, '-cpu', cpu, '-machine', 'pc', '-m', String(memoryMiB),
    '-nodefaults', '-no-user-config', '-display', 'none', ...more,
  ])
  // For the overlay of snapshot=on, QEMU replaces the exact name /tmp by /var/tmp, which a host may lack.
  const child = spawn(file, args, {
    env: { ...env, TMPDIR: `${tmpdir()}/.` },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const kill = () => void child.kill('SIGKILL')
  const failure: ProbeFailure = { stderr: '' }
  const timer = setTimeout(() => {
    failure.timeoutMs = timeoutMs
    kill()
  }, timeoutMs)
  // An interrupted command does not wait for the probe, and must not leave it running.
  process.once('exit', kill)
  let console = ''
  child.stdout.setEncoding('latin1').on('data', (chunk: string) => {
    console += chunk
    if (console.includes(KERNEL_RUNS) || console.length > CONSOLE_BYTES_MAX) kill()
  })
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    failure.stderr += chunk
    if (STOPPED.test(failure.stderr) || failure.stderr.length > CONSOLE_BYTES_MAX) kill()
  })
  child.on('error', error => {
    failure.stderr += error.message
  })
  return new Promise(resolve =>
    child.on('close', (status, signal) => {
      clearTimeout(timer)
      process.off('exit', kill)
      failure.isKilled = signal !== null && signal !== 'SIGABRT' && !child.killed
      resolve(status === PROBE_EXIT_STATUS || console.includes(KERNEL_RUNS) ? undefined : failure)
    }),
  )
}

/** `isOurs` tells whether an image is one of ours, by its partitions. */
async function isOurs(image: string): Promise<boolean> {
  await using file = await open(image, 'r')
  const { size } = await file.stat()
  const bytes = Buffer.alloc(SECTORS_BEHIND * SECTOR)
  if ((await readUpTo(file, bytes, SECTOR)) < bytes.length) return false
  const table = decodePrimary(bytes, Math.floor(size / SECTOR))
  return table.ok && table.gpt.partitions.some(({ name }) => name === ROOT_LABEL)
}
