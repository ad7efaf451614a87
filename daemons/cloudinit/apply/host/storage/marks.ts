import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { errorCode } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { lstatIfThere, makeParents } from '../files.ts'
import { locate, STATE_LOST, type Target } from '../machine.ts'

/** It lies beside the record of wiped file systems, which `orlop-reset` keeps. */
const FILE = '/var/lib/orlop/wiped/volumes.json'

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
    if ((await lstatIfThere(locate(target, STATE_LOST))) !== undefined)
      return new Marks(target, 'STATE is lost, and with it the record of earlier wipes')
    try {
      const { version, marks } = JSON.parse(await readFile(locate(target, FILE), 'utf8'))
      if (version === 1 && Array.isArray(marks)) return new Marks(target, new Set(marks))
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return new Marks(target, new Set())
    }
    return new Marks(target, `${FILE} cannot be read`)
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
    await makeParents(FILE, this.#target)
    await replaceFile(
      locate(this.#target, FILE),
      `${JSON.stringify({ version: 1, marks: [...this.#all] })}\n`,
    )
  }
}

function digestsOf(wipe: string, names: Names): string[] {
  return names.flatMap(name => (name ? [createHash('sha256').update(`${wipe}\n${name}`).digest('hex')] : []))
}
