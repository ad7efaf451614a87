import { mkdir, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { jsonIn } from '#lib/object.ts'
import type { Trust } from '../lookup.ts'
import { decodeMemory, encodeMemory, type Memory, NO_MEMORY } from '../memory.ts'
import { decodeRevoked, encodeRevoked } from '../revoked.ts'
import { judgeRoots } from '../roots.ts'
import { FIRST_STATUS, type Status } from '../status.ts'
import type { Machine } from './machine.ts'

export interface Outcome {
  outcome: 'good' | 'fell-back'
  version: string
  at: string
  reason?: string
  /** The version before it. */
  previous?: string | undefined
  /** The cause may have been around the machine, so it takes the version again. */
  willRetry?: boolean
}

export interface Cancellation {
  version: string
  why: string
}

const IMAGE_ROOT = 'usr/share/orlop/root.json'

/** `Store` manages the agent's files: trusted documents and persistent state on disk, current status in /run. */
export class Store implements Trust {
  readonly #machine: Machine
  readonly #warn: (line: string) => void

  constructor(machine: Machine, warn: (line: string) => void) {
    this.#machine = machine
    this.#warn = warn
  }

  async prepare(): Promise<void> {
    await mkdir(this.#machine.stateFolder, { recursive: true, mode: 0o700 })
    await mkdir(this.#machine.runFolder, { recursive: true, mode: 0o755 })
  }

  async readRoot(): Promise<Uint8Array> {
    const own = await readIfThere(this.#machine.path(IMAGE_ROOT))
    const stored = await readIfThere(this.#path('root.json'))
    const verdict = judgeRoots(own, stored)
    if (verdict.kind === 'trust') return verdict.envelope
    if (verdict.kind === 'damaged')
      throw new UserError(
        `${this.#path('root.json')} is damaged`,
        "copy it from another machine, or delete it to trust the image's keys again",
      )
    throw new UserError(
      `/${IMAGE_ROOT} is missing`,
      'this image was made without keys, so no release can be verified',
    )
  }

  async saveRoot(envelope: Uint8Array): Promise<void> {
    await replaceFile(this.#path('root.json'), envelope)
  }

  async readChannel(name: string): Promise<Uint8Array | undefined> {
    return await readIfThere(this.#path(`channel-${name}.json`))
  }

  async saveChannel(name: string, envelope: Uint8Array): Promise<void> {
    await replaceFile(this.#path(`channel-${name}.json`), envelope)
  }

  /** `storedAt` returns when a channel was stored, by the clock of that time. */
  async storedAt(name: string): Promise<number> {
    return (await stat(this.#path(`channel-${name}.json`))).mtimeMs
  }

  /** `forgetChannels` forgets their revocations too: a thief of the old key may have revoked versions yet to come. */
  async forgetChannels(): Promise<void> {
    const names = await readdir(this.#machine.stateFolder)
    for (const name of names.filter(name => /^(channel-.*\.json|revoked)$/.test(name)))
      await rm(this.#path(name))
    await syncDirectory(this.#machine.stateFolder)
  }

  /** `readRevoked` returns the revocations that this machine has seen. Older agents leave their file alone. */
  async readRevoked(): Promise<string[]> {
    return decodeRevoked((await readIfThere(this.#path('revoked')))?.toString('utf8') ?? '')
  }

  async saveRevoked(versions: readonly string[]): Promise<void> {
    await replaceFile(this.#path('revoked'), encodeRevoked(versions))
  }

  /** `readMemory` starts afresh if the file cannot be parsed, since it holds nothing essential. */
  async readMemory(): Promise<Memory> {
    const path = this.#path('state.json')
    const bytes = await readIfThere(path)
    if (bytes === undefined) return NO_MEMORY
    try {
      return decodeMemory(bytes.toString('utf8'), path)
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      this.#warn(`${error.message}; starting with an empty state`)
      return NO_MEMORY
    }
  }

  async saveMemory(memory: Memory): Promise<void> {
    await replaceFile(this.#path('state.json'), encodeMemory(memory), { mode: 0o600 })
  }

  /** `saveOutcome` records the last update's outcome for locksmithd. */
  async saveOutcome(outcome: Outcome): Promise<void> {
    await replaceFile(this.#path('outcome.json'), `${JSON.stringify(outcome)}\n`)
  }

  /** `readOutcome` returns the last update's outcome, or undefined if there is none or it cannot be parsed. */
  async readOutcome(): Promise<Outcome | undefined> {
    const bytes = await readIfThere(this.#path('outcome.json'))
    return bytes && (jsonIn(bytes.toString('utf8')) as Outcome | undefined)
  }

  async readStatus(): Promise<Status> {
    const bytes = await readIfThere(join(this.#machine.runFolder, 'status.json'))
    if (bytes === undefined) return FIRST_STATUS
    try {
      return { ...FIRST_STATUS, ...JSON.parse(bytes.toString('utf8')) }
    } catch {
      return FIRST_STATUS
    }
  }

  async saveStatus(status: Status): Promise<void> {
    await replaceFile(join(this.#machine.runFolder, 'status.json'), `${JSON.stringify(status)}\n`)
  }

  /** `setNeedReboot` writes or removes the file that asks locksmithd to reboot the machine when allowed. */
  async setNeedReboot(update: { version: string; slot: string } | undefined): Promise<void> {
    const path = join(this.#machine.runFolder, 'need-reboot')
    if (update === undefined) return await rm(path, { force: true })
    const text = `${JSON.stringify(update)}\n`
    // Each change of the file wakes locksmithd.
    if ((await readIfThere(path))?.toString('utf8') !== text) await replaceFile(path, text)
  }

  /** `needsReboot` tells whether an update was installed during this boot, and has asked for the restart. */
  async needsReboot(): Promise<boolean> {
    return await isThere(join(this.#machine.runFolder, 'need-reboot'))
  }

  /** `setAwaitsTurn` writes or removes the file that has locksmithd start checks while the reboot window is open. */
  async setAwaitsTurn(awaitsTurn: boolean): Promise<void> {
    const path = join(this.#machine.runFolder, 'awaits-turn')
    if (!awaitsTurn) await rm(path, { force: true })
    else if (!(await isThere(path))) await replaceFile(path, '')
  }

  /** `setTold` records that this boot has been reported to the update server. */
  async setTold(): Promise<void> {
    await replaceFile(join(this.#machine.runFolder, 'told'), '')
  }

  /** `isTaking` returns whether the server believes that this machine is updating. The flag survives a power cut. */
  async isTaking(): Promise<boolean> {
    return await isThere(this.#path('taking'))
  }

  async setTaking(isTaking: boolean): Promise<void> {
    if (isTaking) await replaceFile(this.#path('taking'), '')
    else await rm(this.#path('taking'), { force: true })
  }

  /** `setCancelled` notes why an update was called off, until the server has heard it. `setTaking` clears the note. */
  async setCancelled({ version, why }: Cancellation): Promise<void> {
    await replaceFile(this.#path('taking'), `${version}\n${why}`)
  }

  async readCancelled(): Promise<Cancellation | undefined> {
    const text = (await readIfThere(this.#path('taking')))?.toString('utf8') ?? ''
    const [version = '', ...why] = text.split('\n')
    return version === '' ? undefined : { version, why: why.join('\n') }
  }

  #path(name: string): string {
    return join(this.#machine.stateFolder, name)
  }
}
