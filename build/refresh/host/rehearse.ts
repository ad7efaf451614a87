// The rehearsal: a virtual machine without a network runs the former release, and updates to the new one.

import { appendFile, copyFile, mkdir, open, readFile, rm, symlink } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { parseArch } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { hashRange } from '../../../update-engine/slots/host/verity.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { openToolsFor } from '../../deb/host/fallback.ts'
import { archOf, type Lock } from '../../deb/lock.ts'
import { composeDisk } from '../../disk/host/disk.ts'
import { fileBlob } from '../../fs/host/blob.ts'
import { readInputs } from '../../host/inputs.ts'
import { storeRoot } from '../../release/host/bring.ts'
import { readRelease } from '../../release/host/chunks.ts'
import { deliver } from '../../release/host/deliver.ts'
import { type Publisher, publishChannels } from '../../release/host/publish.ts'
import type { Tools } from '../../tools/host/tools.ts'
import { TimeoutError } from '../../vm/machine/host/deadline.ts'
import { Machine } from '../../vm/machine/host/machine.ts'
import { choosePrograms } from '../../vm/machine/host/programs.ts'

/** `failed` blames the new release. Trouble of the host is thrown, since a later try may pass. */
export type Rehearsal = { kind: 'passed' } | { kind: 'skipped' | 'failed'; why: string }

/** `Cast` names the releases of a rehearsal. */
export interface Cast {
  /** The versions of two releases in the publisher's folder. The new one need not be offered. */
  former: string
  next: string
  /** It has the tools, QEMU among them. */
  lock: Lock
}

interface Context {
  root: string
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
}

/** `source` has the two releases, and `running` is the root hash of the former one. */
type Setup = { source: string; running: string } & Pick<Publisher, 'keyring'>

/** The machine's 1 GiB, and QEMU's own. */
const MEMORY_BYTES_MIN = 1.5 * 2 ** 30
/** Rented servers seldom have KVM. A host on which the former release takes longer is too slow to judge. */
const FORMER_MS_MAX = 10 * 60_000
/** Each step of the new release gets this, and some times what the former one has needed to start. */
const STEP = { ms: 8 * 60_000, times: 5 }
const PLACE = '/home/core/.orlop-release'
/** The image holds only the links to the system's libraries, so that nothing is fetched. */
const CONTAINER = `[ ! -e /usr/bin/docker ] || {
  tar -cC / lib lib64 | docker import - rehearsal && docker run --rm -v /usr:/usr:ro rehearsal /usr/bin/true
}`

/** `rehearse` signs a channel of its own for the machine, so that the real one never names an untried release. */
export async function rehearse(publisher: Publisher, versions: Cast, context: Context): Promise<Rehearsal> {
  const available = Number(/^MemAvailable: *(\d+)/m.exec(await readFile('/proc/meminfo', 'utf8'))?.[1]) * 1024
  // A unit or a container may have a limit below that, under which the machine would only swap.
  const free = Math.min(available, process.constrainedMemory() || available)
  if (free < MEMORY_BYTES_MIN)
    return { kind: 'skipped', why: `it needs 1.5 GiB of free memory, and had ${(free / 2 ** 30).toFixed(1)}` }
  const { cache, progress, signal } = context
  const arch = archOf(versions.lock)
  const tools = await openToolsFor(versions.lock, context)
  const folderOf = (version: string) => releaseFolder(version, arch)
  const work = cache.partialPath()
  try {
    const source = join(work, 'releases')
    await mkdir(dirname(join(source, folderOf(versions.next))), { recursive: true })
    for (const version of [versions.former, versions.next])
      await symlink(resolve(publisher.out, folderOf(version)), join(source, folderOf(version)))
    const { keyring, passphrases } = publisher
    await publishChannels({ out: source, arch, keyring, passphrases }, 'stable', {
      days: 1,
      add: [versions.next],
    })
    const { base, running } = await writeDisk(work, join(source, folderOf(versions.former)), tools, context)
    await using machine = await Machine.start(
      { name: 'rehearsal', arch, folder: join(work, 'vm'), disk: { base, format: 'raw' }, isIsolated: true },
      { programs: choosePrograms(tools, process.env, arch), cacheFolder: cache.root },
    )
    using _ = onAbort(signal, () => void machine.kill())
    const task = progress.begin(`Rehearsing the update from ${versions.former} to ${versions.next}`)
    const verdict = await runSteps(machine, { source, running, keyring, ...versions }, context).catch(
      async error => {
        signal?.throwIfAborted()
        throw new UserError(`the rehearsal was cut off: ${firstLine(error)}`, undefined, { cause: error })
      },
    )
    task.end(verdict.kind)
    return verdict
  } finally {
    await rm(work, { recursive: true, force: true })
  }
}

/** `needRehearsal` is the rehearsal of a command that a person or a job has typed. @throws UserError if it fails */
export async function needRehearsal(publisher: Publisher, versions: Cast, context: Context): Promise<void> {
  const verdict = await rehearse(publisher, versions, context)
  if (verdict.kind === 'skipped') context.progress.note(`The release was not rehearsed: ${verdict.why}.`)
  if (verdict.kind === 'failed')
    throw new UserError(
      `the rehearsal has stopped ${versions.next}: ${verdict.why}`,
      'no machine is offered it',
    )
}

async function runSteps(
  machine: Machine,
  { source, running, keyring, former, next, lock }: Cast & Setup,
  context: Context,
): Promise<Rehearsal> {
  const beganAt = performance.now()
  try {
    await machine.waitBoot({ count: 1, timeoutMs: FORMER_MS_MAX })
  } catch (error) {
    await machine.status()
    return { kind: 'skipped', why: `${former} itself has not come up: ${firstLine(error)}` }
  }
  const timeoutMs = STEP.ms + STEP.times * (performance.now() - beganAt)
  const run = async (command: string) => {
    const { code, stdout, stderr } = await machine.ssh.exec(command, { timeoutMs })
    if (code !== 0)
      throw new UserError((stderr.trim() || stdout.trim()).split('\n').at(-1) || `status ${code}`)
  }
  const update = () => run(`sudo update_engine_client -update -from=${PLACE} -target=${next}`)
  // The former release may be from before `orlop cluster rekey`, which has stored its root on the real machines too.
  if (keyring.text.first !== undefined) await storeRoot(machine.ssh, keyring.newest.bytes)
  await deliver({ source, version: next, arch: archOf(lock), place: PLACE, running }, machine.ssh, context)
  const steps: [failure: string, step: () => Promise<void>][] = [
    ['is not installed', update],
    ['does not start', () => restart(machine, next, timeoutMs)],
    ['starts no container', () => run(CONTAINER)],
    ['cannot check for updates', update],
  ]
  for (const [failure, step] of steps) {
    try {
      await step()
    } catch (error) {
      // This throws if QEMU has ended, as it does when the host lacks memory. That is not the release's fault.
      await machine.status()
      if (error instanceof TimeoutError && (await machine.status()) !== 'running') throw error
      return { kind: 'failed', why: `it ${failure}: ${firstLine(error)}` }
    }
  }
  return { kind: 'passed' }
}

async function restart(machine: Machine, version: string, timeoutMs: number): Promise<void> {
  await machine.ssh.exec('sudo systemctl reboot')
  await machine.ssh.hangUp()
  // A kernel that panics says nothing that we read, and the machine starts a third time.
  const again = machine.console.waitBoot(3, () => true, { timeoutMs: 2 * timeoutMs, what: 'a restart' })
  const crashed = again.then(() => Promise.reject(new UserError('the machine has restarted by itself')))
  const boot = await Promise.race([machine.waitBoot({ count: 2, timeoutMs }), crashed])
  if (boot.version !== version) throw new UserError(`the machine has come up with ${boot.version}`)
}

/** `writeDisk` makes the disk that an installation of a release has. A release lacks the hash tree of its root. */
async function writeDisk(work: string, folder: string, tools: Tools, { root, progress, signal }: Context) {
  const release = (await readRelease(folder))!
  const { size: dataSize, verity } = release.root
  const path = join(work, 'root.img')
  await copyFile(join(folder, release.root.name), path)
  {
    await using file = await open(path, 'r')
    await appendFile(path, (await hashRange(file, { offset: 0, bytes: dataSize }, verity.salt)).tree)
  }
  const boot = async (name: 'vmlinuz' | 'initrd') =>
    ({ kind: 'bytes', bytes: await readFile(join(folder, release.boot[name].name)) }) as const
  const image = { ...(await fileBlob(path, signal)), path, dataSize, verity }
  const a = {
    version: release.version,
    root: image,
    vmlinuz: await boot('vmlinuz'),
    initrd: await boot('initrd'),
  }
  const arch = parseArch(release.arch, folder)
  const { recipe, grubConfig } = await readInputs(root, release.version, release.variant, arch)
  const base = join(work, 'disk.raw')
  const time = Math.floor(Date.parse(release.created) / 1000)
  await composeDisk(
    {
      out: base,
      arch,
      sizes: recipe.sizes,
      slots: { a },
      grubConfig,
      words: release.words,
      time,
      isQuick: true,
    },
    { tools, progress, signal },
  )
  await rm(path)
  return { base, running: verity.rootHash }
}

function onAbort(signal: AbortSignal | undefined, act: () => void): Disposable {
  signal?.addEventListener('abort', act)
  return { [Symbol.dispose]: () => signal?.removeEventListener('abort', act) }
}

function firstLine(error: unknown): string {
  const text = describeFailure(error) ?? (error instanceof Error ? error.message : String(error))
  return text.split('\n')[0]!.replace(/^rehearsal: /, '')
}
