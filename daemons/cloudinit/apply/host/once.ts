import { createHash } from 'node:crypto'
import { realPlace } from '../../plan/places.ts'
import type { Content, DirectoryStep, FileStep, LinkStep } from '../../plan/plan.ts'
import { recordPath } from '../records.ts'
import { bytesOf, lstatIfThere } from './files.ts'
import { locate, type Target } from './machine.ts'
import { readRecord, writeRecord } from './records.ts'

export type NodeStep = DirectoryStep | FileStep | LinkStep

const RECORD = 'written.json'

/**
 * `Once` keeps a changed configuration from replacing data on a data disk again. It records digests by path: that of an
 * entry on a data disk, and those of appended parts.
 */
export class Once {
  readonly #target: Target
  #paths: Map<string, string[]> | undefined
  #isChanged = false
  /** A damaged or lost record is not taken for an empty one, and is not replaced by one. */
  #whyUnknown: string | undefined

  constructor(target: Target) {
    this.#target = target
  }

  /** `hasActed` tells whether an entry on a data disk was carried out, so that its path now holds the user's data. */
  async hasActed(step: NodeStep): Promise<boolean> {
    if ((await lstatIfThere(locate(this.#target, step.path))) === undefined) return false
    const paths = await this.#read()
    if (this.#whyUnknown === undefined)
      return paths.get(realPlace(step.path))?.includes(digestOf(step)) === true
    this.#target.warn?.(`${step.path} is left as it is: ${this.#whyUnknown}`)
    return true
  }

  /** `freshParts` returns the parts to append that the path's last entry did not have, such as a setting's old value. */
  async freshParts(step: FileStep): Promise<Content[]> {
    const last = step.append.length === 0 ? undefined : (await this.#read()).get(realPlace(step.path))
    return last === undefined ? [] : step.append.filter(part => !last.includes(sha256(bytesOf(part))))
  }

  /** `note` remembers an entry that was carried out. */
  async note(step: NodeStep, isOnDisk: boolean): Promise<void> {
    const parts = step.kind === 'file' && step.content === undefined ? step.append : []
    const digests = [...(isOnDisk ? [digestOf(step)] : []), ...parts.map(part => sha256(bytesOf(part)))]
    if (digests.length === 0) return
    const paths = await this.#read()
    if (paths.get(realPlace(step.path))?.join() === digests.join()) return
    paths.set(realPlace(step.path), digests)
    this.#isChanged = true
  }

  /** Writes the record, if it has changed. */
  async save(): Promise<void> {
    if (!this.#isChanged || this.#whyUnknown !== undefined) return
    const content = { version: 1, paths: Object.fromEntries(await this.#read()) }
    await writeRecord(RECORD, content, this.#target, 0o600)
  }

  async #read(): Promise<Map<string, string[]>> {
    if (this.#paths !== undefined) return this.#paths
    const reading = await readRecord(RECORD, this.#target)
    const paths = reading.kind === 'found' ? parsePaths(reading.text) : new Map()
    if (reading.kind === 'unknown') this.#whyUnknown = reading.why
    if (paths === undefined)
      this.#whyUnknown = `${recordPath(RECORD)} is damaged; restore it, or write {} into it to start a new record`
    this.#paths = paths ?? new Map()
    return this.#paths
  }
}

function parsePaths(text: string): Map<string, string[]> | undefined {
  try {
    const { paths = {} } = JSON.parse(text) as { paths?: Record<string, string[]> }
    return new Map(Object.entries(paths).filter(([, digests]) => Array.isArray(digests)))
  } catch {
    return undefined
  }
}

/** `digestOf` covers what an entry asks for, and neither its line nor the name by which it reaches the disk. */
function digestOf(step: NodeStep): string {
  const { kind, user, group } = step
  if (step.kind === 'link') return sha256(JSON.stringify([kind, user, group, step.target, step.hard]))
  const parts = step.kind === 'file' ? [step.content, ...step.append] : []
  return sha256(
    JSON.stringify([kind, user, group, step.mode, parts.map(part => part && sha256(bytesOf(part)))]),
  )
}

function sha256(bytes: Uint8Array | string): string {
  return createHash('sha256').update(bytes).digest('hex')
}
