import { readFile, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { parseKernelCommandLine } from '../../slots/boot.ts'
import { type Esp, repairEsp, withEsp, withEspFolder } from '../../slots/host/esp.ts'
import type { SlotName } from '../../slots/state.ts'

/** The root file system that runs. */
export interface Running {
  slot: SlotName
  version: string
  rootHash: string
  dataBlocks: number
  isLastResort: boolean
  /** This boot was found healthy. */
  isComplete: boolean
}

/** `Machine` locates a machine's files and devices. Tests use a folder as its root. */
export class Machine {
  readonly root: string
  /** A folder in place of the boot partition. */
  readonly #espFolder: string | undefined

  constructor(root = '/', espFolder?: string) {
    this.root = root
    this.#espFolder = espFolder
  }

  path(path: string): string {
    return join(this.root, path)
  }

  get stateFolder(): string {
    return this.path('var/lib/update_engine')
  }

  /** `freeBytes` returns the room on STATE, without root's reserve. */
  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.stateFolder)
    return bavail * bsize
  }

  get runFolder(): string {
    return this.path('run/update_engine')
  }

  slotDevice(slot: SlotName): string {
    return this.path(`run/orlop/dev/root-${slot}`)
  }

  async withEsp<T>(access: 'ro' | 'rw', use: (esp: Esp) => Promise<T>): Promise<T> {
    return this.#espFolder === undefined
      ? await withEsp(access, use)
      : await withEspFolder(this.#espFolder, use)
  }

  async repairEsp(): Promise<void> {
    if (this.#espFolder === undefined) await repairEsp()
  }

  /** Records what works now, which the next slot must do too. @throws UserError */
  async noteWorking(): Promise<void> {
    if (this.#espFolder === undefined) await runTool('systemctl', ['restart', 'orlop-working.service'])
  }

  /** @throws UserError when this machine runs from no slot */
  async running(): Promise<Running> {
    const boot = parseKernelCommandLine(await readFile(this.path('proc/cmdline'), 'utf8'))
    const { slot, rootHash, dataBlocks } = boot
    if (slot === undefined || rootHash === undefined || dataBlocks === undefined)
      throw new UserError('this machine runs from memory', 'to update it, boot it with another version')
    return {
      slot,
      rootHash,
      dataBlocks,
      version: (await this.osRelease()).get('VERSION_ID') ?? '0.0.0',
      isLastResort: boot.lastResort,
      isComplete: (await this.read('run/orlop/boot-complete')) !== undefined,
    }
  }

  async osRelease(): Promise<Map<string, string>> {
    const text = (await this.read('usr/lib/os-release')) ?? (await this.read('etc/os-release')) ?? ''
    const pairs = text.split('\n').flatMap(line => {
      const [, key, value] = /^([A-Z_]+)="?([^"]*)"?$/.exec(line) ?? []
      return key === undefined ? [] : [[key, value!] as const]
    })
    return new Map(pairs)
  }

  /** A text file; undefined when there is none. */
  async read(path: string): Promise<string | undefined> {
    return (await readIfThere(this.path(path)))?.toString()
  }
}
