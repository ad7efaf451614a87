// The bundles of this repository's own programs. A process keeps the whole text of its bundle in memory.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../../../test/lib/pace.ts'
import { groupPrograms } from '../loader.ts'
import { parsePrograms } from '../programs.ts'
import { bundleEach, bundleWithInputs } from './binary.ts'

t.setTimeout(patience(120_000))

const root = join(import.meta.dirname, '../../..')
const programs = parsePrograms(await readFile(join(root, 'image/programs.json'), 'utf8'), 'programs.json')
const { loader, texts } = (await bundleEach(root, programs)).bundles

/** The folders from which the programs that run all the time may take code, besides daemons/lib. */
const FOLDERS = {
  etcd: ['daemons/etcd'],
  fleetd: ['daemons/fleet', 'daemons/journald'],
  meshd: ['daemons/mesh'],
}

const sources = {}
for (const [name, group] of groupPrograms(programs)) {
  const { inputs } = await bundleWithInputs(root, group)
  sources[name] = inputs.filter(path => /^(daemons|update-engine)\/.*\.ts$/.test(path))
}

t.test('a bundle holds its own program and no other', async t => {
  const mains = new Set(programs.values())
  t.equal(Object.keys(texts).length, mains.size)
  for (const name of Object.keys(texts)) {
    const held = sources[name].filter(module => mains.has(module))
    t.strictSame(held, [programs.get(name)], name)
  }
  // The smallest program has twice that.
  t.ok(loader.length < 4000, 'nor does the loader hold any')
})

t.test('a daemon takes no code from the folder of another', async t => {
  for (const [name, folders] of Object.entries(FOLDERS)) {
    const allowed = ['daemons/lib', ...folders]
    const foreign = sources[name].filter(path => !allowed.some(one => path.startsWith(`${one}/`)))
    t.strictSame(foreign, [], name)
  }
})

t.test('a character of a bundle takes one byte of memory', async t => {
  for (const [name, text] of Object.entries(texts)) t.equal(Buffer.byteLength(text), text.length, name)
})

t.test("the image's fleetctl has no dashboard, and says where that runs", async t => {
  t.strictSame(
    sources.fleetctl.filter(path => path.includes('/dashboard/') && !/(elsewhere|run)\.ts$/.test(path)),
    [],
  )
  t.match(texts.fleetctl, 'the dashboard runs beside your browser')
})
