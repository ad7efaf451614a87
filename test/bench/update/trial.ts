import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { readFully } from '#lib/host/files.ts'
import { serveFolder } from '../../../build/release/host/serve.ts'
import type { SlotParts } from '../../../build/release/host/write.ts'
import { TestMachine } from '../../lib/update/machine.ts'
import { Mirror } from '../../lib/update/mirror.ts'

export interface Files {
  root: Buffer
  vmlinuz: Buffer
  initrd: Buffer
}

export interface Taken {
  /** All bytes fetched: documents, index, patch and chunks. */
  bytes: number
  /** From the check to "needs reboot". */
  seconds: number
  /** `sha256sum` over both slots, on the same machine. */
  hashSeconds: number
  /** Peak anonymous memory beyond that of an idle Node. The binary's pages are shared with etcd and fleet. */
  memoryMiB: number
}

/** The name by which the binary of the image runs the agent. */
const AGENT = 'update_engine'
const LOOK_MS = 20
const NOTHING = Buffer.alloc(4096)

/** Reads the files that a build made. */
export async function filesOf({ root, vmlinuz, initrd }: SlotParts): Promise<Files> {
  await using file = await open(root.path)
  const bytes = Buffer.alloc(root.dataSize)
  await readFully(file, bytes, 0, root.path)
  return { root: bytes, vmlinuz: await bytesOf(vmlinuz), initrd: await bytesOf(initrd) }
}

async function bytesOf(content: SlotParts['vmlinuz']): Promise<Buffer> {
  return content.kind === 'bytes' ? Buffer.from(content.bytes) : await readFile(content.path)
}

/**
 * One update, by the agent as a process of its own from a server.
 *
 * @param old what runs; undefined when it has nothing of the new version
 * @param options.binary the programs as they are in an image
 * @param options.lacksPatch the machine is too far behind for a patch
 * @param options.killAt bytes after which the agent is killed once, and goes on as a new process
 */
export async function tryUpdate(
  old: Files | undefined,
  fresh: Files,
  options: { binary: string; work: string; slotBytes: number; killAt?: number; lacksPatch?: boolean },
): Promise<Taken> {
  const mirror = new Mirror(await mkdtemp(join(options.work, 'mirror-')))
  const machine = await TestMachine.make(old?.root ?? NOTHING, {
    slotBytes: options.slotBytes,
    trusted: mirror.rootDocument(),
  })
  const before = old && !options.lacksPatch ? { ...old, rootHash: machine.firstRootHash } : undefined
  await mirror.channel([await mirror.release({ version: '1.0.1', ...fresh, before })])
  let bytes = 0
  let kill = (): void => {}
  const server = await serveFolder(mirror.folder, {
    onAnswer: answer => {
      bytes += answer.bytes
      if (bytes >= (options.killAt ?? Number.POSITIVE_INFINITY)) kill()
    },
  })
  try {
    if (old !== undefined) {
      await machine.write('esp/a/vmlinuz', old.vmlinuz)
      await machine.write('esp/a/initrd', old.initrd)
    }
    await machine.write('etc/coreos/update.conf', `MIRROR=${server.url}\n`)
    const begun = performance.now()
    await hashSlots(machine.folder)
    const hashSeconds = (performance.now() - begun) / 1000
    const agent = { file: options.binary, argv0: AGENT }
    const args = ['-now', `-root=${machine.folder}`, `-esp=${machine.folder}/esp`]
    if (options.killAt !== undefined) {
      const killed = await watch(agent, args, stop => {
        kill = stop
      })
      if (killed.status !== null) throw new Error('the agent ended before it was killed')
      kill = () => {}
    }
    const started = performance.now()
    const ran = await watch(agent, args)
    const seconds = (performance.now() - started) / 1000
    if (ran.status !== 0) throw new Error(`the agent ended with ${ran.status}`)
    const node = { file: process.execPath, argv0: 'node' }
    const idle = await watch(node, ['-e', 'setTimeout(() => {}, 500)'])
    return { bytes, seconds, hashSeconds, memoryMiB: (ran.peakKiB - idle.peakKiB) / 1024 }
  } finally {
    await server.close()
    await machine.remove()
    await rm(mirror.folder, { recursive: true, force: true })
  }
}

async function hashSlots(folder: string): Promise<void> {
  const slots = ['a', 'b'].map(slot => join(folder, `run/orlop/dev/root-${slot}`))
  await once(spawn('sha256sum', slots, { stdio: 'ignore' }), 'exit')
}

/** Runs a program to its end, and gives its status and the most memory that it has held for itself. */
async function watch(
  { file, argv0 }: { file: string; argv0: string },
  args: readonly string[],
  began?: (stop: () => void) => void,
): Promise<{ status: number | null; peakKiB: number }> {
  const child = spawn(file, args, {
    argv0,
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  began?.(() => child.kill('SIGKILL'))
  let peakKiB = 0
  const timer = setInterval(async () => {
    // The process may have ended meanwhile, which gives ENOENT or ESRCH.
    const text = await readFile(`/proc/${child.pid}/status`, 'utf8').catch(() => '')
    peakKiB = Math.max(peakKiB, Number(/RssAnon:\s+(\d+)/.exec(text)?.[1] ?? 0))
  }, LOOK_MS)
  const [status] = (await once(child, 'exit')) as [number | null]
  clearInterval(timer)
  return { status, peakKiB }
}
