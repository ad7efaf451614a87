// A machine with further packages takes another version: they come along, or it waits.

import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror } from '../../test/lib/update/mirror.ts'
import { OEM_EXTENSIONS, setsOf } from '../extensions/host/oem.ts'
import { faultOf } from '../extensions/host/open.ts'
import { EXTENSIONS, ExtensionStore } from '../extensions/host/store.ts'
import { hashesOf, missingIn, NO_SETS, usedBy, withChoice, withSet } from '../extensions/sets.ts'
import { waitingNote } from '../extensions/waiting.ts'
import { bringExtensions, dropBrought, fetchExtension } from './host/extensions.ts'
import { FolderSource } from './host/folder.ts'

const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index)
const TREE = range(0, 300)
const NFS = range(1000, 1100)

async function setUp(t) {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(blocksOf(range(5000, 5100)), {
    slotBytes: 8 << 20,
    trusted: mirror.rootDocument(),
  })
  t.teardown(async () => {
    await machine.remove()
    await rm(mirror.folder, { recursive: true })
  })
  const store = new ExtensionStore(join(machine.folder, EXTENSIONS))
  const release = async (version, extensions) => {
    const own = Number(version.replaceAll('.', ''))
    const offered = await mirror.release({ version, root: blocksOf([...range(5000, 5100), own]), extensions })
    const bytes = await readFile(join(mirror.folder, `release/amd64/${version}/release.json`))
    return { offered, release: JSON.parse(Buffer.from(JSON.parse(bytes).payload, 'base64').toString()) }
  }
  const update = async () => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true, from: mirror.folder })
    return engine.status
  }
  // As `extensionctl install` leaves them.
  const first = await release('1.0.0', { tree: blocksOf(TREE), nfs: blocksOf(NFS) })
  const source = new FolderSource(mirror.folder)
  for (const one of first.release.extensions)
    await fetchExtension(store, one, { source, release: first.release, rate: 0 }, undefined)
  const set = first.release.extensions.map(({ extension }) => extension)
  await store.write(withSet(NO_SETS, '1.0.0', set))
  return { mirror, machine, store, release, update }
}

t.test('extensions come along, and the old ones stay for a way back', async t => {
  const { mirror, machine, store, release, update } = await setUp(t)
  const next = await release('1.1.0', {
    tree: blocksOf([...range(0, 200), 7, ...range(201, 300)]),
    nfs: blocksOf(NFS),
  })
  await mirror.channel([next.offered])
  const status = await update()
  t.match(status, { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' }, status.reason)
  t.strictSame(
    machine.lines.filter(line => line.startsWith('extension ')),
    ['tree', 'nfs'].map(name => `extension ${name} is here for version 1.1.0`),
  )
  const sets = await store.read()
  for (const version of ['1.0.0', '1.1.0']) {
    t.strictSame(
      usedBy(sets, version).map(({ name }) => name),
      ['nfs', 'tree'],
      version,
    )
    for (const one of usedBy(sets, version)) t.equal(await faultOf(store.pathOf(one), one), undefined)
  }
  t.equal((await readdir(store.folder)).length, 4, 'what did not change is there once, with sets.json')
  t.equal(await machine.boot(), '1.1.0')
})

t.test('a version that lacks one waits, until somebody lets the extension go', async t => {
  const { mirror, machine, store, release, update } = await setUp(t)
  await mirror.channel([(await release('1.1.0', { nfs: blocksOf(NFS) })).offered])
  t.match(await update(), {
    operation: 'IDLE',
    hasFailed: true,
    reason: /^version 1\.1\.0 waits: there is no extension tree for it.*extensionctl remove tree/s,
  })
  t.match(await machine.slots(), { order: ['a', 'b'] })
  const sets = await store.read()
  const rest = usedBy(sets, '1.0.0').filter(({ name }) => name !== 'tree')
  await store.write(withSet(sets, '1.0.0', rest))
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' })
})

t.test('many versions that come to nothing do not cost the machine what it runs with', async t => {
  const { mirror, machine, store, release, update } = await setUp(t)
  for (const version of ['1.1.0', '1.2.0', '1.3.0', '1.4.0']) {
    await mirror.channel([
      (await release(version, { tree: blocksOf(range(9, 50)), nfs: blocksOf(NFS) })).offered,
    ])
    t.match(await update(), { operation: 'UPDATED_NEED_REBOOT', newVersion: version })
  }
  t.equal(usedBy(await store.read(), '1.0.0').length, 2)
  t.equal(await machine.boot(), '1.4.0')
})

t.test('a damaged part of an extension is not taken', async t => {
  const { mirror, machine, release, update } = await setUp(t)
  const next = await release('1.1.0', { tree: blocksOf(range(600, 900)), nfs: blocksOf(NFS) })
  await mirror.channel([next.offered])
  await mirror.write('release/amd64/1.1.0/tree.img', blocksOf(range(601, 901)))
  t.match(await update(), { operation: 'IDLE', hasFailed: true, reason: /tree\.img: the chunk at byte/ })
  t.match(await machine.slots(), { order: ['a', 'b'] })
})

t.test('no update waits for an extension of the disk image, and a later one brings it back', async t => {
  const { mirror, machine, store, release, update } = await setUp(t)
  const oem = new ExtensionStore(join(machine.folder, OEM_EXTENSIONS))
  await oem.prepare()
  await oem.write(setsOf(usedBy(await store.read(), '1.0.0').filter(({ name }) => name === 'tree')))
  const namesOf = async version => usedBy(await store.read(), version).map(({ name }) => name)

  await mirror.channel([(await release('1.1.0', { nfs: blocksOf(NFS) })).offered])
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' })
  t.ok(machine.lines.includes('version 1.1.0 has no extension tree, and will run without it'))
  t.strictSame(await namesOf('1.1.0'), ['nfs'])
  t.equal(await machine.boot(), '1.1.0')

  await mirror.channel([(await release('1.2.0', { nfs: blocksOf(NFS), tree: blocksOf(TREE) })).offered])
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' })
  t.strictSame(await namesOf('1.2.0'), ['nfs', 'tree'])
})

t.test('a waiting update that is checked again, replaced and withdrawn', async t => {
  const { mirror, store, release } = await setUp(t)
  const folder = new FolderSource(mirror.folder)
  const supplies = {}
  for (const [index, version] of ['1.1.0', '1.2.0', '1.3.0'].entries()) {
    const made = await release(version, { tree: blocksOf([index]), nfs: blocksOf([10 + index]) })
    supplies[version] = { source: folder, release: made.release, rate: 0 }
  }
  const kept = async () => {
    const sets = await store.read()
    const files = [...hashesOf(sets.systems)].map(hash => `${hash}.ext`)
    t.strictSame((await readdir(store.folder)).sort(), [...files, 'sets.json'].sort())
    return [...sets.systems].map(([version, set]) => `${version}: ${set.map(({ name }) => name)}`)
  }
  await bringExtensions(store, '1.0.0', supplies['1.1.0'])
  const sets = await store.read()
  await store.write(withChoice(sets, '1.1.0', usedBy(sets, '1.1.0'), ['nfs']))
  await bringExtensions(store, '1.1.0', supplies['1.2.0'])
  t.strictSame(await kept(), ['1.0.0: nfs,tree', '1.1.0: tree', '1.2.0: tree'])

  const { ino } = await stat(join(store.folder, 'sets.json'))
  const again = await bringExtensions(store, '1.1.0', { ...supplies['1.2.0'], source: undefined }, [], t.fail)
  t.strictSame(
    [again.length, (await stat(join(store.folder, 'sets.json'))).ino],
    [1, ino],
    'no mirror, no write',
  )

  const supply = supplies['1.1.0']
  for (const one of supply.release.extensions) await fetchExtension(store, one, supply, undefined)
  const both = supply.release.extensions.map(({ extension }) => extension)
  await store.write(withChoice(await store.read(), '1.1.0', both))
  const needReboot = '{"version":"1.2.0","slot":"b"}'
  t.match(
    waitingNote(needReboot, await store.read(), both),
    /^version 1\.2\.0 waits for the restart, and lacks nfs\./,
  )
  await bringExtensions(store, '1.1.0', supplies['1.2.0'])
  t.equal(
    waitingNote(needReboot, await store.read(), both),
    undefined,
    'one that was installed meanwhile comes too',
  )

  await bringExtensions(store, '1.1.0', supplies['1.3.0'])
  t.strictSame(await kept(), ['1.0.0: nfs,tree', '1.1.0: nfs,tree', '1.3.0: nfs,tree'])
  await dropBrought(store, '1.1.0')
  t.strictSame(await kept(), ['1.0.0: nfs,tree', '1.1.0: nfs,tree'])
})

t.test('an update brings a missing extension back, and does not wait for one', async t => {
  const { mirror, store, release } = await setUp(t)
  const supply = { source: new FolderSource(mirror.folder), rate: 0 }
  const next = (await release('1.2.0', { nfs: blocksOf([1]) })).release
  const brought = await bringExtensions(store, '1.1.0', { ...supply, release: next })
  const names = set => set.map(({ name }) => name)
  t.strictSame([names(brought), names(missingIn(await store.read(), '1.2.0'))], [['nfs'], ['tree']])
})
