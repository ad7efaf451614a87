import { createHash } from 'node:crypto'
import { fieldsIn } from '#lib/object.ts'
import { recordPath } from '../../records.ts'
import type { Target } from '../machine.ts'
import { readRecord, writeRecord } from '../records.ts'

const RECORD = 'volumes.json'

type Names = readonly (string | null | undefined)[]

/** `Marks` records the wipes of tables, partitions and encrypted volumes, under each name that their device has. */
export class Marks {
  readonly #target: Target
  /** The marks of earlier runs, or the reason why they are unknown. Two disks of one run may share a serial number. */
  readonly #before: ReadonlySet<string> | string
  readonly #all: Set<string>

  private constructor(target: Target, before: ReadonlySet<string> | string) {
    this.#target = target
    this.#before = before
    this.#all = new Set(typeof before === 'string' ? [] : before)
  }

  static async open(target: Target): Promise<Marks> {
    const reading = await readRecord(RECORD, target)
    if (reading.kind === 'unknown') return new Marks(target, reading.why)
    if (reading.kind === 'new') return new Marks(target, new Set())
    return new Marks(target, parseMarks(reading.text) ?? `${recordPath(RECORD)} cannot be read`)
  }

  /** `whySpared` says why a wipe must not act; else undefined. */
  whySpared(wipe: string, names: Names): string | undefined {
    const before = this.#before
    if (typeof before === 'string') return before
    return digestsOf(wipe, names).some(one => before.has(one)) ? 'it was already wiped once' : undefined
  }

  async add(wipe: string, names: Names): Promise<void> {
    const { size } = this.#all
    for (const one of digestsOf(wipe, names)) this.#all.add(one)
    if (this.#all.size > size) await this.save()
  }

  /** `save` also runs before the first write, so that a full STATE stops a wipe that could not be recorded. */
  async save(): Promise<void> {
    if (typeof this.#before === 'string') return
    await writeRecord(RECORD, { version: 1, marks: [...this.#all] }, this.#target)
  }
}

function parseMarks(text: string): Set<string> | undefined {
  const { version, marks } = fieldsIn(text)
  return version === 1 && Array.isArray(marks) ? new Set(marks) : undefined
}

function digestsOf(wipe: string, names: Names): string[] {
  return names.flatMap(name => (name ? [createHash('sha256').update(`${wipe}\n${name}`).digest('hex')] : []))
}
