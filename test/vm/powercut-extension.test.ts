// Cuts the power at every flush while an extension is put in, and between them with part of what follows on the disk. The
// next start finds the set of before or the new one, whole, and the new one as soon as the command has ended.

import { mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import t from 'tap'
import { readExactly } from '../../build/fs/host/sparse.ts'
import { patience } from '../lib/pace.ts'
import { Random } from '../lib/random.ts'
import { type Cut, partialCut, windowsOf } from '../powercut/cuts.ts'
import { readOriginal } from '../powercut/examine.ts'
import { examineExtensions, loseExtension } from '../powercut/extensions.ts'
import { recordWrites } from '../powercut/record.ts'
import { openLog, Replay, type WriteLog } from '../powercut/replay.ts'
import { partitionOf } from '../powercut/tables.ts'
import { extensionBuilder } from './lib/extension.ts'
import { FILE_TIMEOUT_MS } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

const PARTIAL = Number(process.env.ORLOP_POWERCUT_PARTIAL ?? 8)
const WAIT_MS_MAX = patience(900_000)
/** More than any other file on the disk has in common with the extension. */
const HEAD_BYTES = 4096

t.setTimeout(FILE_TIMEOUT_MS)
const seed = Number(process.env.ORLOP_SEED ?? 20260101)
const lab = await openLaboratory()
const { images } = await testImage()
const work = await mkdtemp(join(tmpdir(), 'orlop-powercut-'))
t.teardown(() => rm(work, { recursive: true, force: true }))
const build = await extensionBuilder(lab, work)
const [tree, nfs] = [await build('tree'), await build('nfs')].map(({ path }) => path)

const place = { image: images.raw, folder: join(work, 'machine'), host: lab.host }
const recording = await recordWrites({ ...place, note: line => t.comment(line) }, async (machine, ended) => {
  const run = async command => {
    const { code, stdout, stderr } = await machine.ssh.exec(command, { timeoutMs: WAIT_MS_MAX })
    if (code !== 0) throw new Error(`${command} ended with ${code}: ${stdout}${stderr}`)
  }
  await machine.waitBoot({ timeoutMs: WAIT_MS_MAX })
  for (const path of [tree, nfs]) await machine.ssh.copyIn(path, `/home/core/${basename(path)}`)
  await run(`sudo extensionctl install ${basename(tree)} && sync`)
  await ended('the first is there')
  await run(`sudo extensionctl install ${basename(nfs)}`)
  await ended('the second is there')
})
const endOf = phase => recording.phases.find(({ name }) => name === phase).end
const [begin, end] = [endOf('the first is there'), endOf('the second is there')]
const { offset } = partitionOf((await readOriginal(images.raw, lab.tools)).gpt, 'STATE')
const state = { offset, size: recording.size - offset }

/** Tries each cut, and says what was found: sets by how often, and problems. */
async function tryCuts(log: WriteLog, partial: number) {
  const random = new Random(seed)
  const cuts: Cut[] = []
  for (const window of windowsOf(log.entries).filter(({ start }) => start >= begin)) {
    cuts.push({ name: `flush ${window.start}`, durable: window.start, landed: [] })
    for (let count = 0; count < partial && window.start < end; count++)
      cuts.push(partialCut(log.entries, window, random))
  }
  const replay = await Replay.begin(images.raw, recording.size, log, join(work, 'replayed.raw'))
  const sets = new Map()
  const problems = []
  for (const cut of cuts) {
    const path = join(work, 'state.raw')
    await replay.make(cut, path, state)
    const found = await examineExtensions(path, lab.tools)
    const names = found.names.join()
    sets.set(names, (sets.get(names) ?? 0) + 1)
    if (cut.durable >= end && names !== 'nfs,tree')
      problems.push(`${cut.name}: ${names} after the command had ended`)
    problems.push(...found.problems.map(problem => `${cut.name}: ${problem}`))
  }
  await replay.close()
  return { count: cuts.length, sets, problems }
}

t.test(`every cut leaves the one set or the other (seed ${seed})`, async t => {
  const log = await openLog(recording.log)
  t.teardown(() => log.file.close())
  const { count, sets, problems } = await tryCuts(log, PARTIAL)
  t.strictSame(problems, [])
  t.strictSame([...sets.keys()].toSorted(), ['nfs,tree', 'tree'])
  t.comment(`cuts examined: ${count}, of which ${sets.get('tree')} old and ${sets.get('nfs,tree')} new`)
})

t.test('a planted mistake is found: the extension is not on the disk when its set counts', async t => {
  const log = await openLog(recording.log)
  const file = await open(nfs)
  t.teardown(() => Promise.all([log.file.close(), file.close()]))
  log.entries = await loseExtension(log, begin, await readExactly(file, 0, HEAD_BYTES))
  const { problems } = await tryCuts(log, 0)
  t.match(problems.join('\n'), /nfs: it is damaged/)
  t.comment(`${problems.length} problems, such as: ${problems[0]}`)
})
