import { createHash } from 'node:crypto'
import { replaceFile } from '#lib/host/durable.ts'
import { realPlace } from '../../plan/places.ts'
import type { Content, DirectoryStep, FileStep, LinkStep } from '../../plan/plan.ts'
import { bytesOf, lstatIfThere, makeParents } from './files.ts'
import { locate, readText, STATE_LOST, type Target } from './machine.ts'

export type NodeStep = DirectoryStep | FileStep | LinkStep

/** It lies beside the record of wipes, because it too is about disks that `orlop-reset` keeps. */
const WRITTEN_FILE = '/var/lib/orlop/wiped/written.json'

/**
 * `Once` keeps a changed configuration from replacing data on a data disk again. It records digests by path: that of an
 * entry on a data disk, and those of appended parts.
 */
export class Once {
  readonly #target: Target
  #paths: Map<string, string[]> | undefined
  #isChanged = false
  /** A damaged record is not taken for an empty one, and is not replaced by one. */
  #isDamaged = false

  constructor(target: Target) {
    this.#target = target
  }

  /** `hasActed` tells whether an entry on a data disk was carried out, so that its path now holds the user's data. */
  async hasActed(step: NodeStep): Promise<boolean> {
    if ((await lstatIfThere(locate(this.#target, step.path))) === undefined) return false
    if ((await lstatIfThere(locate(this.#target, STATE_LOST))) !== undefined) return true
    const paths = await this.#read()
    if (!this.#isDamaged) return paths.get(realPlace(step.path))?.includes(digestOf(step)) === true
    this.#target.warn?.(
      `${step.path} is left as it is: ${WRITTEN_FILE} is damaged; remove that file to write again`,
    )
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
    if (!this.#isChanged || this.#isDamaged) return
    const text = JSON.stringify({ version: 1, paths: Object.fromEntries(await this.#read()) })
    await makeParents(WRITTEN_FILE, this.#target)
    await replaceFile(locate(this.#target, WRITTEN_FILE), `${text}\n`, { mode: 0o600 })
  }

  async #read(): Promise<Map<string, string[]>> {
    if (this.#paths !== undefined) return this.#paths
    const paths = parsePaths(await readText(locate(this.#target, WRITTEN_FILE)))
    this.#isDamaged = paths === undefined
    this.#paths = paths ?? new Map()
    return this.#paths
  }
}

function parsePaths(text = '{}'): Map<string, string[]> | undefined {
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
