import { ErrorCode, EtcdError, hasCode } from '#lib/etcd/errors.ts'
import type { KeysResponse, KeyWrite } from '#lib/etcd/types.ts'
import { textOf } from '#lib/etcd/v3/keys.ts'
import { type Entry, inBatches, isDirectory, type Name, secondsUntil, shown } from '../../copy/entry.ts'
import type { Destination } from '../../copy/sides.ts'
import { Stamps } from '../../copy/stamps.ts'
import { failureAt, inWaves } from './link.ts'
import { pathOf, V2Source } from './v2-source.ts'

/** A delete that meets one of these has found the key gone, or in the hands of somebody else. */
const NOT_OURS: readonly number[] = [
  ErrorCode.keyNotFound,
  ErrorCode.compareFailed,
  ErrorCode.notFile,
  ErrorCode.notDirectory,
  ErrorCode.directoryNotEmpty,
]
/** The names below the root that the advice for a removal by hand lists. */
const TOPS_MAX = 20

/**
 * `V2Destination` creates keys, and knows them afterwards by their indexes. A parent that a write makes has the index
 * of that write, and so is known too.
 */
export class V2Destination extends V2Source implements Destination {
  isTouched = false
  readonly #stamps = new Stamps()
  /** Entries that were sent, and whose outcome is unknown. */
  readonly #doubtful = new Set<Entry>()
  readonly #tops = new Set<Name>()
  /** Only our members take many writes in one request. */
  #takesMany = true

  async expect(entries: readonly Entry[]): Promise<void> {
    for (const { name } of entries) this.hidden.learn(name)
  }

  async write(entries: readonly Entry[]): Promise<void> {
    this.isTouched = true
    await this.expect(entries)
    for (const { name } of entries) if (this.#tops.size <= TOPS_MAX) this.#tops.add(`/${name.split('/')[1]}`)
    // The writes of one request have no order, and a key would make its directory without the TTL.
    const files = entries.filter(entry => !isDirectory(entry))
    for (const level of [...byDepth(entries.filter(isDirectory)), files]) await this.#create(level)
  }

  async finish(): Promise<number> {
    return 0
  }

  isOwn({ stamp }: Entry): boolean {
    return this.#stamps.has(stamp)
  }

  async undo(removed: (keys: number) => void): Promise<void> {
    await inWaves([...this.#doubtful], async entry => {
      const node = (await this.find(entry.name))?.node
      if (node?.value === textOf(entry.value) && node.dir === isDirectory(entry))
        this.#stamps.add(node.modifiedIndex)
      this.#doubtful.delete(entry)
    })
    // A directory waits here until the walk has left it.
    let open: Doomed[] = (await this.parents()).map(({ name, node }) => ({ name, stamp: node.modifiedIndex }))
    for await (const batch of inBatches(this.read())) {
      const all = [...open, ...batch]
      const isOpen = ({ name }: Doomed): boolean => name.endsWith('/') && batch.at(-1)!.name.startsWith(name)
      open = all.filter(isOpen)
      removed(await this.#delete(all.filter(one => !isOpen(one))))
    }
    removed(await this.#delete(open))
  }

  removal(): string[][] {
    const { path } = this.plan
    if (path !== undefined) return [['rm', '--recursive', pathOf(path)]]
    const commands = [...this.#tops].map(top => ['rm', '--recursive', pathOf(top)])
    return commands.length > TOPS_MAX
      ? commands.with(TOPS_MAX, ['rm', '--recursive', 'EACH-OTHER-NAME-OF-ls'])
      : commands
  }

  async #create(entries: readonly Entry[]): Promise<void> {
    if (this.#takesMany && entries.length > 1) {
      const answers = await this.#send(entries, () => this.client.keys.setAll(entries.map(this.#writeOf)))
      if (answers !== undefined) return this.#record(entries, answers)
      for (const entry of entries) this.#doubtful.delete(entry)
      this.#takesMany = false
    }
    await inWaves(entries, async entry => {
      const { key, value, options } = this.#writeOf(entry)
      const refusal = (error: unknown) => (error instanceof EtcdError ? error : Promise.reject(error))
      this.#record(
        [entry],
        [await this.#send([entry], () => this.client.keys.set(key, value, options).catch(refusal))],
      )
    })
  }

  async #send<T>(entries: readonly Entry[], request: () => Promise<T>): Promise<T> {
    for (const entry of entries) this.#doubtful.add(entry)
    return await request().catch(error => Promise.reject(this.explain(error)))
  }

  /** `#record` notes all answers before it throws the first refusal. */
  #record(entries: readonly Entry[], answers: readonly (KeysResponse | EtcdError)[]): void {
    let failure: Error | undefined
    for (const [at, answer] of answers.entries()) {
      const entry = entries[at]!
      if (!hasCode(answer, ErrorCode.raftInternal)) this.#doubtful.delete(entry)
      if (!(answer instanceof EtcdError)) this.#stamps.add(answer.node.modifiedIndex)
      else if (answer.code !== ErrorCode.alreadyExists && answer.code !== ErrorCode.notFile)
        failure ??= this.explain(answer)
      // The directory of the prefix may have been there, empty.
      else if (entry.name !== this.plan.prefix || entry.life !== undefined)
        failure ??= failureAt(
          this.link,
          `has ${shown(entry.name)} already; stop its writers, delete it, and copy again`,
        )
    }
    if (failure !== undefined) throw failure
  }

  readonly #writeOf = (entry: Entry): KeyWrite => {
    const endMs = this.plan.from === 2 ? entry.ownEndMs : entry.life?.endMs
    const ttlSeconds = endMs === undefined ? 0 : secondsUntil(endMs, performance.now())
    const options = { prevExist: false, dir: isDirectory(entry), ttlSeconds }
    return { key: pathOf(entry.name), value: textOf(entry.value), options }
  }

  /** `#delete` removes those that are this copy's, and no directory that still has something in it. */
  async #delete(all: readonly Doomed[]): Promise<number> {
    const own = all.filter(({ stamp }) => this.#stamps.has(stamp))
    for (const level of byDepth(own).reverse()) {
      await inWaves(level, async ({ name, stamp }) => {
        try {
          await this.client.keys.delete(
            pathOf(name),
            name.endsWith('/') ? { dir: true } : { prevIndex: stamp },
          )
        } catch (error) {
          if (!NOT_OURS.some(code => hasCode(error, code))) throw this.explain(error)
        }
      })
    }
    return own.length
  }
}

type Doomed = Pick<Entry, 'name' | 'stamp'>

/** `byDepth` groups entries by the number of their parents, from the top down. */
function byDepth<T extends { name: Name }>(entries: readonly T[]): T[][] {
  const levels = Map.groupBy(entries, ({ name }) => name.slice(0, -1).split('/').length)
  return [...levels].sort(([a], [b]) => a - b).map(([, level]) => level)
}
