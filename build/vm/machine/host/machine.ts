import { mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { holdFor } from '../../../cache/host/users.ts'
import { QmpClient } from '../../qmp/host/client.ts'
import { FILES, qemuProgram } from '../arguments.ts'
import { type DiskOptions, type MachineOptions, parseForwards } from '../plan.ts'
import { formatRecord, type MachineRecord, parseRecord, RECORD } from '../record.ts'
import type { Boot } from '../transcript.ts'
import { type Acceleration, type Accelerator, chooseAcceleration } from './accelerator.ts'
import { Console } from './console.ts'
import { TimeoutError, within } from './deadline.ts'
import { Emulator, type Ended, explain, explainEnd } from './emulator.ts'
import { isRunning } from './identity.ts'
import { withFolderLock } from './lock.ts'
import { MEMORY_FILE, memoryArguments, untilRead, writeMemory } from './memory.ts'
import { prepareMachine } from './prepare.ts'
import type { Programs } from './programs.ts'
import { LOGIN_GRACE_MS, Ssh } from './ssh.ts'

/** A boot takes 25 to 45 s under TCG on an idle host, and more when others work. */
export const BOOT_TIMEOUT_MS = 240_000
const START_TIMEOUT_MS = 30_000
const RETRY_PAUSE_MS = 50
const QUIT_TIMEOUT_MS = 15_000
export const POWERDOWN_TIMEOUT_MS = 90_000
const SSH_READY_TIMEOUT_MS = 60_000
/** QEMU's arguments from the last start. Saved memory can only be restored into an identical machine. */
export const ARGUMENTS = 'arguments.json'
const SSH_PORT = 22

export interface MachineHost {
  programs: Programs
  /** The cache, which keeps the result of the KVM probe and records the entries that machines use. */
  cacheFolder: string
  /** Multiplies the default timeouts of a boot, a command and a shutdown, for a slow or busy host. */
  timeFactor?: number
}

/** A virtual machine that runs. */
export class Machine {
  readonly name: string
  readonly folder: string
  readonly accelerator: Accelerator | undefined
  readonly qmp: QmpClient
  readonly console: Console
  readonly ssh: Ssh
  /** Ports of 127.0.0.1 by the guest's port that they lead to. */
  readonly ports: ReadonlyMap<number, number>
  readonly #emulator: Emulator
  readonly #attached: boolean
  readonly #timeFactor: number
  #closed = false

  private constructor(parts: {
    record: MachineRecord
    folder: string
    accelerator?: Accelerator | undefined
    qmp: QmpClient
    console: Console
    ssh: Ssh
    ports: ReadonlyMap<number, number>
    emulator: Emulator
    attached: boolean
    host: MachineHost
  }) {
    this.name = parts.record.name
    this.folder = parts.folder
    this.accelerator = parts.accelerator
    this.qmp = parts.qmp
    this.console = parts.console
    this.ssh = parts.ssh
    this.ports = parts.ports
    this.#emulator = parts.emulator
    this.#attached = parts.attached
    this.#timeFactor = parts.host.timeFactor ?? 1
    void this.#emulator.ended.then(async ended => {
      if (!this.#closed) await this.console.end(new Error(await explainEnd(this.folder, ended)))
    })
  }

  /**
   * Starts a machine; it is running, not yet booted (see `waitBoot`).
   *
   * @throws UserError when it runs already or QEMU cannot start
   */
  static async start(options: MachineOptions, host: MachineHost): Promise<Machine> {
    await mkdir(options.folder, { recursive: true, mode: 0o700 })
    return await withFolderLock(options.folder, () => Machine.#start(options, host))
  }

  static async #start(options: MachineOptions, host: MachineHost): Promise<Machine> {
    const { folder } = options
    await checkIdle(folder, options.name)
    const accelerator = await acceleratorFor(options.disk, host, options.arch)
    const { args, record } = await prepareMachine(options, host.programs, accelerator)
    // A fresh start keeps the disk and discards any saved memory.
    await rm(join(folder, MEMORY_FILE), { force: true })
    await replaceFile(join(folder, ARGUMENTS), JSON.stringify(args), { mode: 0o600 })
    const attached = options.lifetime !== 'detached'
    await holdFor(host.cacheFolder, join(folder, ARGUMENTS))
    return await Machine.#launch({ folder, args, record, attached, accelerator }, host)
  }

  /**
   * Resumes a machine that was suspended by `save`. Its guest notices nothing but the clock.
   *
   * @throws UserError when there is none in the folder, or its memory does not fit this QEMU
   */
  static async resume(
    folder: string,
    host: MachineHost,
    lifetime: MachineOptions['lifetime'] = 'attached',
  ): Promise<Machine> {
    return await withFolderLock(folder, async () => {
      const before = await readRecord(folder)
      if (before === undefined || !before.isSaved)
        throw new UserError(`${folder}: the machine has no saved memory`)
      await checkIdle(folder, before.name)
      const args = JSON.parse(await readFile(join(folder, ARGUMENTS), 'utf8')) as string[]
      const attached = lifetime !== 'detached'
      const words = [...args, ...memoryArguments(MEMORY_FILE)]
      const machine = await Machine.#launch({ folder, args: words, record: before, attached }, host)
      await untilRead(machine.qmp)
      // From here on its disk is ahead of that memory.
      const { isSaved: _, ...record } = (await readRecord(folder))!
      await writeRecord(folder, record)
      await rm(join(folder, MEMORY_FILE))
      await machine.cont()
      return machine
    })
  }

  static async #launch(
    { folder, args, record, attached, accelerator }: Launch,
    host: MachineHost,
  ): Promise<Machine> {
    for (const name of [FILES.console, FILES.control, FILES.visitors])
      await rm(join(folder, name), { force: true })
    const emulator = await Emulator.start(
      folder,
      host.programs.command(qemuProgram(record.arch), args),
      attached,
    )
    try {
      // Written before anything can fail, so that a process that goes on is never lost.
      await writeRecord(folder, { ...record, process: emulator.identity })
      const qmp = await connectControl(folder, emulator)
      const ports = parseForwards(String(await monitor(qmp, 'info usernet')))
      const sshPort = ports.get(SSH_PORT)
      if (sshPort === undefined) throw new Error('QEMU forwards no port to the guest’s SSH')
      await writeRecord(folder, { ...record, process: emulator.identity, sshPort })
      const console = await Console.follow(folder, record.consoleStart)
      // An attached caller runs many commands, so they share a connection. Under TCG each new one costs the guest a
      // second.
      const ssh = new Ssh(
        folder,
        host.programs,
        { user: 'core', port: sshPort, isShared: attached },
        host.timeFactor,
      )
      return new Machine({ record, folder, accelerator, qmp, console, ssh, ports, emulator, attached, host })
    } catch (error) {
      await emulator.kill()
      throw error
    }
  }

  /**
   * The machine of this folder if it runs, started by whatever process; undefined otherwise.
   *
   * @throws UserError when its record is damaged, TimeoutError when its control socket is taken
   */
  static async open(folder: string, host: MachineHost): Promise<Machine | undefined> {
    const record = await readRecord(folder)
    if (!record?.process || record.sshPort === undefined || !(await isRunning(record.process)))
      return undefined
    const emulator = Emulator.adopt(record.process)
    try {
      const qmp = await QmpClient.connect(join(folder, FILES.visitors), START_TIMEOUT_MS)
      const ports = parseForwards(String(await monitor(qmp, 'info usernet')))
      const console = await Console.follow(folder, record.consoleStart)
      const ssh = new Ssh(folder, host.programs, { user: 'core', port: record.sshPort }, host.timeFactor)
      return new Machine({ record, folder, qmp, console, ssh, ports, emulator, attached: false, host })
    } catch (error) {
      emulator.release()
      if (await isRunning(record.process)) throw error
      return undefined // QEMU exited while we were connecting
    }
  }

  /** Settles when QEMU has ended. */
  get ended(): Promise<Ended> {
    return this.#emulator.ended
  }

  /** Starts seen so far. */
  get boots(): readonly Boot[] {
    return this.console.boots
  }

  /**
   * Waits until a start of the machine has completed: boot number `count` (default: the next one that is not
   * complete, from 1), and that SSH lets us in.
   *
   * @throws TimeoutError with the console's last lines; Error when the machine ends or its health checks fail
   */
  async waitBoot(options: { count?: number; timeoutMs?: number; ssh?: boolean } = {}): Promise<Boot> {
    const current = this.boots.at(-1)
    const count =
      options.count ??
      (current === undefined ? 1 : this.boots.length + (current.version === undefined ? 0 : 1))
    const boot = await this.console.waitBoot(
      count,
      seen => seen.version !== undefined || seen.failure !== undefined,
      {
        timeoutMs: options.timeoutMs ?? BOOT_TIMEOUT_MS * this.#timeFactor,
        what: `end of boot ${count} of ${this.name}`,
      },
    )
    if (boot.failure !== undefined) throw new Error(`${this.name}: boot ${count} failed: ${boot.failure}`)
    if (options.ssh ?? true) await this.ssh.waitReady(SSH_READY_TIMEOUT_MS * this.#timeFactor, LOGIN_GRACE_MS)
    return boot
  }

  /** Pauses the processors; the guest notices nothing but the clock. */
  async stop(): Promise<void> {
    await this.qmp.execute('stop')
  }

  /** Resumes the processors. */
  async cont(): Promise<void> {
    await this.qmp.execute('cont')
  }

  /**
   * Suspends the machine to disk: its memory goes to its folder, and QEMU ends.
   *
   * @throws UserError when the memory cannot be written; the machine goes on then
   */
  async save(): Promise<void> {
    const path = join(this.folder, MEMORY_FILE)
    const wasRunning = (await this.status()) === 'running'
    try {
      await this.stop()
      await writeMemory(this.qmp, MEMORY_FILE)
    } catch (error) {
      await rm(path, { force: true })
      if (wasRunning) await this.cont()
      throw error
    }
    await this.quit()
    const record = await readRecord(this.folder)
    if (record) await writeRecord(this.folder, { ...record, isSaved: true })
  }

  /** Presses the reset button. */
  async reset(): Promise<void> {
    await this.qmp.execute('system_reset')
  }

  /** `running`, `paused`, … as QEMU calls it. */
  async status(): Promise<string> {
    const answer = await this.qmp.execute('query-status')
    return typeof answer === 'object' && answer !== null && 'status' in answer
      ? String(answer.status)
      : 'unknown'
  }

  /** Returns QEMU's description of its disks (`query-block`). */
  async blockInfo(): Promise<unknown> {
    return await this.qmp.execute('query-block')
  }

  /**
   * Presses the power button and waits until the guest has shut down and QEMU has ended.
   *
   * @throws TimeoutError when the guest does not
   */
  async powerdown(timeoutMs: number = POWERDOWN_TIMEOUT_MS * this.#timeFactor): Promise<void> {
    await this.qmp.execute('system_powerdown')
    await within(this.ended, timeoutMs, `shutdown of ${this.name}`)
    await this.#recordStop()
    await this.close()
  }

  /** Ends QEMU in order; for the guest it is a power cut, what it has written is kept. */
  async quit(): Promise<void> {
    try {
      await this.qmp.execute('quit').catch(() => undefined) // the connection may end before its answer
      await within(this.ended, QUIT_TIMEOUT_MS, `end of ${this.name}`)
    } catch (error) {
      if (!(error instanceof TimeoutError)) throw error
      await this.#emulator.kill()
    }
    await this.#recordStop()
    await this.close()
  }

  /** Kills QEMU, as if the host's plug was pulled. */
  async kill(): Promise<void> {
    await this.#emulator.kill()
    await this.#recordStop()
    await this.close()
  }

  /** Leaves the machine: an attached one ends, a detached one goes on. */
  async close(): Promise<void> {
    if (this.#closed) return
    this.#closed = true
    if (this.#attached) {
      await this.#emulator.kill()
      await this.console.end(new Error('the machine ended'))
    } else {
      this.#emulator.release()
    }
    this.qmp.close()
    await this.console.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #recordStop(): Promise<void> {
    const record = await readRecord(this.folder)
    if (record) await recordStop(this.folder, record)
  }
}

interface Launch {
  folder: string
  args: string[]
  record: MachineRecord
  attached: boolean
  accelerator?: Accelerator
}

async function checkIdle(folder: string, name: string): Promise<void> {
  const before = await readRecord(folder)
  if (before?.process && (await isRunning(before.process)))
    throw new UserError(`machine ${name} is already running (${folder})`)
}

/** Chooses the accelerator for a machine with this disk. */
export async function acceleratorFor(
  disk: DiskOptions,
  host: MachineHost,
  arch?: Arch,
): Promise<Accelerator> {
  return (await accelerationFor(disk, host, arch)).accelerator
}

/** Chooses the accelerator for a machine with this disk, and says why it is not KVM. */
export async function accelerationFor(
  disk: DiskOptions,
  host: MachineHost,
  arch?: Arch,
): Promise<Acceleration> {
  const image = 'base' in disk && disk.format === 'raw' ? disk.base : undefined
  return await chooseAcceleration(host.programs, host.cacheFolder, image, arch)
}

/** The record of the machine in this folder, or undefined when there is none. */
export async function readRecord(folder: string): Promise<MachineRecord | undefined> {
  const path = join(folder, RECORD)
  const bytes = await readIfThere(path)
  return bytes && parseRecord(bytes.toString(), path)
}

/** Discards the saved memory of a suspended machine. For the guest, that is a power cut. */
export async function forgetMemory(folder: string): Promise<void> {
  const record = await readRecord(folder)
  if (!record?.isSaved) return
  const { isSaved: _, ...rest } = record
  await writeRecord(folder, rest)
  await rm(join(folder, MEMORY_FILE), { force: true })
}

async function writeRecord(folder: string, record: MachineRecord): Promise<void> {
  await replaceFile(join(folder, RECORD), formatRecord(record), { mode: 0o600 })
}

async function recordStop(folder: string, record: MachineRecord): Promise<void> {
  const { process: _process, sshPort: _port, ...stopped } = record
  await writeRecord(folder, stopped)
}

/** Connects to QEMU as soon as it listens. */
async function connectControl(folder: string, emulator: Emulator): Promise<QmpClient> {
  const deadline = performance.now() + START_TIMEOUT_MS
  let ended = false
  const watch = emulator.ended.then(() => {
    ended = true
  })
  for (;;) {
    try {
      return await QmpClient.connect(join(folder, FILES.control), START_TIMEOUT_MS)
    } catch (error) {
      const code = errorCode(error)
      const soon = code === 'ENOENT' || code === 'ECONNREFUSED'
      if (!soon) await Promise.race([watch, new Promise(resolve => setTimeout(resolve, RETRY_PAUSE_MS))])
      if (ended) throw new UserError(await explain(folder))
      if (!soon || performance.now() > deadline) throw error
    }
    await Promise.race([watch, new Promise(resolve => setTimeout(resolve, RETRY_PAUSE_MS))])
  }
}

async function monitor(qmp: QmpClient, line: string): Promise<unknown> {
  return await qmp.execute('human-monitor-command', { 'command-line': line })
}
