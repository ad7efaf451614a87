// The table of mirrors: each row lets a machine take a whole update from servers that misbehave in one way.
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import type { Test } from 'tap'
import type { Offered } from '../../../update-engine/release/channel.ts'
import { blocksOf, TestMachine } from './machine.ts'
import { Mirror } from './mirror.ts'

/** `Stock` holds version 1.1.0 as a mirror has it. */
export interface Stock {
  mirror: Mirror
  offered: Offered
  /** All files by their paths. The release names a patch and a list of pieces that are not among them. */
  files: Map<string, Buffer>
  /** Those two. */
  optional: Map<string, Buffer>
}

/** `Trial` holds the running servers of one row. */
export interface Trial {
  name: string
  /** The value of `MIRROR`. */
  mirror: string
  /** More lines of update.conf. */
  settings?: string | undefined
  /** Ends the servers, checks what they have seen, and returns a few words on that. */
  finish(t: Test): Promise<string>
}

/** No message may hold this word, which rows use in passwords and signed queries. */
export const SECRET = 'hunter2'

const numbers = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at)
const OLD = blocksOf(numbers(0, 400))
/** The changes are far enough apart to need a range each. */
const NEW = blocksOf(numbers(0, 400).map(number => (number % 40 === 20 ? number + 5000 : number)))
const BOOT = { vmlinuz: blocksOf(numbers(9000, 20)), initrd: blocksOf(numbers(9100, 20)) }
const SLOT_BYTES = 2 << 20

/** `makeStock` makes the release. */
export async function makeStock(t: Test): Promise<Stock> {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  t.teardown(() => rm(mirror.folder, { recursive: true }))
  const machine = await TestMachine.make(OLD, { slotBytes: SLOT_BYTES, trusted: mirror.rootDocument() })
  await machine.remove()
  const before = { root: OLD, rootHash: machine.firstRootHash }
  const offered = await mirror.release({ version: '1.1.0', root: NEW, ...BOOT, before })
  await mirror.channel([offered], { version: 100 })
  const [files, optional] = [new Map<string, Buffer>(), new Map<string, Buffer>()]
  for (const entry of await readdir(mirror.folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const path = join(entry.parentPath, entry.name)
    const kind = /\.patch$|initrd\.sums$/.test(path) ? optional : files
    kind.set(relative(mirror.folder, path), await readFile(path))
    if (kind === optional) await rm(path)
  }
  t.equal(optional.size, 2, 'the release names a patch and a list of pieces')
  return { mirror, offered, files, optional }
}

/** `playTable` runs all rows at once, since they mostly wait, and prints the table. */
export async function playTable(t: Test, { mirror, files }: Stock, trials: readonly Trial[]): Promise<void> {
  const wholeBytes = [...files.values()].reduce((sum, { length }) => sum + length, 0)
  const play = async ({ name, mirror: addresses, settings = '', finish }: Trial): Promise<string[]> => {
    const machine = await TestMachine.make(OLD, { slotBytes: SLOT_BYTES, trusted: mirror.rootDocument() })
    t.teardown(() => machine.remove())
    await machine.write('etc/coreos/update.conf', `MIRROR="${addresses}"\n${settings}`)
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true })
    const { status } = engine
    const version = await machine.boot()
    const seen = await finish(t)
    t.equal(`${version} ${status.hasFailed ? status.reason : 'installed'}`, '1.1.0 installed', name)
    t.ok((status.fetched ?? 0) < 1.2 * wholeBytes, `${name}: no file is fetched again and again`)
    t.notMatch(JSON.stringify([machine.lines, status]), SECRET, `${name}: no secret is shown`)
    return [name, version, `${Math.round((status.fetched ?? 0) / 1000)} kB`, seen]
  }
  const rows = [['mirror', 'boots', 'fetched', 'requests'], ...(await Promise.all(trials.map(play)))]
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map(row => row[column]!.length)))
  for (const row of rows)
    t.comment(
      row
        .map((cell, column) => cell.padEnd(widths[column]!))
        .join('  ')
        .trimEnd(),
    )
}
