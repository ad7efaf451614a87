import { mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { Engine } from '../../../update-engine/agent/host/engine.ts'
import { Machine } from '../../../update-engine/agent/host/machine.ts'
import { Store } from '../../../update-engine/agent/host/store.ts'
import { chooseSlot } from '../../../update-engine/slots/choice.ts'
import { decodeState, encodeState } from '../../../update-engine/slots/grubenv.ts'
import { verifyRange } from '../../../update-engine/slots/host/verity.ts'
import { decodeSlotConfig } from '../../../update-engine/slots/slotcfg.ts'
import {
  EMPTY_SLOT,
  GOOD_SLOT,
  markGood,
  type SlotName,
  type SlotState,
  slotState,
} from '../../../update-engine/slots/state.ts'
import { VERITY_BLOCK, VerityHasher } from '../../../update-engine/slots/verity.ts'

const SALT = 'c3'.repeat(32)

/** A machine in a folder: slots and boot partition as files, started by a boot loader that decides as GRUB does. */
export class TestMachine {
  readonly folder: string
  readonly lines: string[] = []

  /** The root hash of version 1.0.0. */
  readonly firstRootHash: string

  private constructor(folder: string, firstRootHash: string) {
    this.folder = folder
    this.firstRootHash = firstRootHash
  }

  /** A machine that runs `root` as version 1.0.0 from slot a. */
  static async make(root: Buffer, options: { slotBytes: number; trusted: Buffer }): Promise<TestMachine> {
    const hasher = new VerityHasher(SALT)
    hasher.update(root)
    const { tree, rootHash, dataBlocks } = hasher.finish()
    const machine = new TestMachine(await mkdtemp(join(tmpdir(), 'orlop-update-')), rootHash)
    const slot = Buffer.alloc(options.slotBytes)
    Buffer.concat([root, tree]).copy(slot)
    await machine.write('run/orlop/dev/root-a', slot)
    await machine.write('run/orlop/dev/root-b', Buffer.alloc(options.slotBytes))
    await machine.write('esp/grub/grubenv', encodeState(slotState('a', GOOD_SLOT, EMPTY_SLOT)))
    await machine.write('usr/share/orlop/root.json', options.trusted)
    await machine.write('etc/machine-id', '69d27b356a94476da859461d3a3bc6fd\n')
    const args = `orlop.slot=a orlop.roothash=${rootHash} orlop.salt=${SALT} orlop.datablocks=${dataBlocks}`
    await machine.write('esp/a/slot.cfg', `set slotversion="1.0.0"\nset slotargs="${args}"\n`)
    await machine.boot()
    return machine
  }

  async remove(): Promise<void> {
    await rm(this.folder, { recursive: true, force: true })
  }

  async write(path: string, bytes: Uint8Array | string): Promise<void> {
    const file = join(this.folder, path)
    await mkdir(dirname(file), { recursive: true })
    await writeFile(file, bytes)
  }

  async slots(): Promise<SlotState> {
    return decodeState(await readFile(join(this.folder, 'esp/grub/grubenv')))
  }

  /** `boot` reboots the machine, verifies its whole root, and returns the running version. */
  async boot(options: { isHealthy?: boolean } = {}): Promise<string> {
    const choice = chooseSlot(await this.slots())
    await this.write('esp/grub/grubenv', encodeState(choice.after))
    const text = await readFile(join(this.folder, 'esp', choice.slot, 'slot.cfg'), 'utf8')
    const { version, verity } = decodeSlotConfig(text, 'slot.cfg')
    const device = await open(join(this.folder, 'run/orlop/dev', `root-${choice.slot}`))
    try {
      const problem = await verifyRange(device, 0, verity)
      if (problem !== undefined) throw new Error(`slot ${choice.slot}: ${problem}`)
    } finally {
      await device.close()
    }
    await rm(join(this.folder, 'run/update_engine'), { recursive: true, force: true })
    await rm(join(this.folder, 'run/orlop/boot-complete'), { force: true })
    await this.write('proc/cmdline', `${/slotargs="([^"]*)"/.exec(text)![1]}\n`)
    await this.write('usr/lib/os-release', `VERSION_ID="${version}"\n`)
    if (options.isHealthy ?? true) await this.markGood(choice.slot)
    return version
  }

  async markGood(slot: SlotName): Promise<void> {
    await this.write('esp/grub/grubenv', encodeState(markGood(await this.slots(), slot)))
    await this.write('run/orlop/boot-complete', '')
  }

  /** The agent of this machine, as its process would find it. */
  async engine(): Promise<Engine> {
    const machine = new Machine(this.folder, join(this.folder, 'esp'))
    const log = (line: string): void => void this.lines.push(line)
    const store = new Store(machine, log)
    await store.prepare()
    return new Engine({ machine, store, status: await store.readStatus(), log, changed: () => {} })
  }
}

/** `blocksOf` generates pseudo-random blocks. The same number always gives the same block. */
export function blocksOf(numbers: Iterable<number>): Buffer {
  const blocks = [...numbers].map(number => {
    const block = Buffer.alloc(VERITY_BLOCK)
    let state = (number * 2_654_435_761 + 1) >>> 0
    for (let at = 0; at < VERITY_BLOCK; at += 4) {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
      block.writeUInt32LE(state, at)
    }
    return block
  })
  return Buffer.concat(blocks)
}
