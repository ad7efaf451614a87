import { lstat, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { namesIn, unlessAbsent } from '#lib/host/files.ts'
import { tryTool } from '#lib/host/run.ts'
import { withoutSecrets } from '#lib/http/download.ts'
import type { KernelArguments } from '#lib/kernel-arguments.ts'
import type { Named } from '../keep.ts'
import { fetchFile, isAddress } from './fetch.ts'
import type { StateFile } from './state.ts'

/** The same limit as for user data from any other source. */
const BYTES_MAX = 16 << 20
/** A plan holds the files of a configuration unpacked. */
const PLAN_BYTES_MAX = 16 * BYTES_MAX
/** `USER_DATA` is where a machine looks for the configuration of its installation. */
const USER_DATA = 'var/lib/coreos-install/user_data'
const NETWORK = { from: '/run/systemd/network', to: 'etc.upper/systemd/network' }

/** A finding of `coreos-cloudinit --validate --json`. */
interface Finding {
  severity: 'error' | 'warning' | 'info'
  message: string
  line: number
}

/** Reads a configuration and has it checked. @throws UserError that names the first mistake */
export async function readConfig(from: string, warn: (line: string) => void): Promise<StateFile> {
  const bytes = isAddress(from) ? await fetchFile(from, BYTES_MAX) : await readFile(from)
  const place = isAddress(from) ? withoutSecrets(from) : from
  await withCopy(bytes, async copy => {
    const { status, stdout, stderr } = await tryTool('coreos-cloudinit', ['--validate', '--json', copy])
    if (status !== 0 && stdout.length === 0)
      throw new UserError(`${place}: ${stderr.replaceAll(copy, place)}`)
    judge(place, JSON.parse(stdout.toString()) as Finding[], warn)
  })
  return { path: USER_DATA, bytes, mode: 0o600 }
}

/** The devices of a step of `coreos-cloudinit --dry-run --json`. */
export interface StorageStep {
  device?: string
  devices?: string[]
  partitions?: (Named & { present: boolean })[]
}

/** The parts of a configuration that the installer carries out itself. */
export interface Wishes {
  encrypts: boolean
  kernelArguments: KernelArguments | undefined
  storage?: StorageStep[] | 'unknown'
}

/** `readWishes` looks into the plan of a valid configuration. @throws UserError when it cannot tell about encryption */
export async function readWishes({ bytes }: StateFile): Promise<Wishes> {
  const { stdout, stderr } = await withCopy(bytes, copy =>
    tryTool('coreos-cloudinit', ['--dry-run', '--json', copy], { outputMax: PLAN_BYTES_MAX }),
  )
  // A plan may need files that only the installed machine can fetch.
  if (stdout.length === 0 && Buffer.from(bytes).includes('tpm2'))
    throw new UserError(
      `cannot tell whether the configuration encrypts STATE: ${stderr.split('\n').at(-1)}`,
      'nothing was written; try it with coreos-cloudinit --dry-run',
    )
  const steps = JSON.parse(stdout.toString() || '[]') as ({ kind: string } & KernelArguments & StorageStep)[]
  const step = steps.find(({ kind }) => kind === 'kernel-arguments')
  return {
    encrypts: steps.some(({ kind }) => kind === 'encrypted-state'),
    kernelArguments: step && { add: step.add, remove: step.remove },
    storage: stdout.length === 0 ? 'unknown' : steps.filter(one => one.device ?? one.devices),
  }
}

async function withCopy<T>(bytes: Uint8Array, use: (path: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-install-'))
  try {
    const copy = join(folder, basename(USER_DATA))
    await writeFile(copy, bytes, { mode: 0o600 })
    return await use(copy)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

function judge(place: string, findings: readonly Finding[], warn: (line: string) => void): void {
  const shown = ({ line, message }: Finding) => `${place}${line > 0 ? `:${line}` : ''}: ${message}`
  const errors = findings.filter(({ severity }) => severity === 'error')
  for (const finding of findings) if (finding.severity === 'warning') warn(shown(finding))
  const [first, ...more] = errors
  if (first === undefined) return
  const rest = more.length > 0 ? `, and ${more.length} more: coreos-cloudinit --validate lists them` : ''
  throw new UserError(`${shown(first)}${rest}`, 'nothing was written')
}

/** The files that this system was given or made for its network. */
export async function readNetworkFiles(): Promise<StateFile[]> {
  const names = await namesIn(NETWORK.from)
  if (names.length === 0) throw new UserError(`-n: ${NETWORK.from} has no files`, 'omit -n')
  return await Promise.all(
    names.map(async name => ({
      path: `${NETWORK.to}/${name}`,
      bytes: await readFile(join(NETWORK.from, name)),
      mode: 0o644,
    })),
  )
}

/** `readKept` reads a file of this system's /etc, or all files below a folder. @throws UserError */
export async function readKept(path: string, root = '/'): Promise<StateFile[]> {
  const info = await unlessAbsent(lstat(join(root, path)))
  if (info === undefined) throw new UserError(`--keep ${path}: no such file or folder`, 'nothing was written')
  if (info.isDirectory()) {
    const names = await namesIn(join(root, path))
    return (await Promise.all(names.map(name => readKept(join(path, name), root)))).flat()
  }
  if (!info.isFile()) throw new UserError(`--keep ${path}: is not a plain file`, 'nothing was written')
  return [{ path: onState(path), bytes: await readFile(join(root, path)), mode: info.mode & 0o777 }]
}

/** `onState` returns the place on STATE of a file in /etc. */
export function onState(path: string): string {
  return path.replace(/^\/etc\//, 'etc.upper/')
}
