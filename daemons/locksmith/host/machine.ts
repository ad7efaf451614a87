import { mkdir, open, readFile, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { lockFile } from '#lib/host/flock.ts'
import {
  encodeHolding,
  type Holding,
  type Need,
  type Outcome,
  parseHolding,
  parseNeed,
  parseOutcome,
} from '../core/holding.ts'
import type { RestartingMachine } from '../core/world.ts'
import { reboot } from './bus.ts'

/** The longest wait for the file lock. It exceeds the time in which a request to etcd completes or times out. */
const ALONE_SECONDS_MAX = 60

/** `MachineFiles` lists the files through which programs coordinate restarts. Tests have their own. */
export interface MachineFiles {
  need: string
  outcome: string
  holding: string
  bootId: string
  machineId: string
}

const FILES: MachineFiles = {
  need: '/run/update_engine/need-reboot',
  outcome: '/var/lib/update_engine/outcome.json',
  holding: '/var/lib/locksmith/holding.json',
  bootId: '/proc/sys/kernel/random/boot_id',
  machineId: '/etc/machine-id',
}

/** `LocalMachine` implements `RestartingMachine` with files and logind. */
export class LocalMachine implements RestartingMachine {
  readonly files: MachineFiles
  readonly #env: NodeJS.ProcessEnv

  constructor(env: NodeJS.ProcessEnv, files: MachineFiles = FILES) {
    this.#env = env
    this.files = files
  }

  /** ID of this machine. @throws UserError without one */
  async id(): Promise<string> {
    const id = (await readIfThere(this.files.machineId))?.toString().trim() ?? ''
    if (id === '') throw new UserError('Cannot read machine-id', 'systemd-machine-id-setup makes one')
    return id
  }

  async boot(): Promise<string> {
    return (await readFile(this.files.bootId, 'utf8')).trim()
  }

  async need(): Promise<Need | undefined> {
    const bytes = await readIfThere(this.files.need)
    return bytes && parseNeed(bytes.toString())
  }

  async awaitsTurn(): Promise<boolean> {
    return await isThere(join(dirname(this.files.need), 'awaits-turn'))
  }

  async outcome(): Promise<Outcome | undefined> {
    const bytes = await readIfThere(this.files.outcome)
    return bytes && parseOutcome(bytes.toString())
  }

  async holding(): Promise<Holding | undefined> {
    const bytes = await readIfThere(this.files.holding)
    return bytes && parseHolding(bytes.toString())
  }

  async setHolding(holding: Holding | undefined): Promise<void> {
    const folder = dirname(this.files.holding)
    if (holding !== undefined) {
      await mkdir(folder, { recursive: true, mode: 0o700 })
      // The record may contain an etcd password.
      await replaceFile(this.files.holding, encodeHolding(holding), { mode: 0o600 })
      return
    }
    try {
      await unlink(this.files.holding)
      await syncDirectory(folder)
    } catch (error) {
      if (errorCode(error) !== 'ENOENT') throw error
    }
  }

  async alone<T>(work: () => Promise<T>): Promise<T> {
    const folder = dirname(this.files.holding)
    await mkdir(folder, { recursive: true, mode: 0o700 })
    await using file = await open(`${folder}/lock`, 'a', 0o600)
    if (!(await lockFile(file, ALONE_SECONDS_MAX)))
      throw new UserError("another locksmith process is changing this machine's lock", 'try again')
    return await work()
  }

  async reboot(): Promise<void> {
    await reboot(this.#env)
  }
}
