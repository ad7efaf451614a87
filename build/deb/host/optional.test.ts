// runc from `testing`, and `trixie-updates`: through `orlop lock`, a first build, and the builder's check for fixes.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { OFFER, type Offer, startDebian } from '../../../test/lib/deb/archive.ts'
import { KEY_DATE, makeKey, publish, stanza } from '../../../test/lib/deb/mirror.ts'
import { startSnapshot } from '../../../test/lib/deb/snapshot.ts'
import { type FixCheckOptions, lookForFixes } from '../../refresh/host/look.ts'
import { stanzasOf } from '../index.ts'
import { type Lock, packagesOf } from '../lock.ts'
import { fetchExtensionOrRefresh, fetchImageOrRefresh } from './fallback.ts'
import { readLock, refreshLock } from './repository.ts'
import { supplyOf } from './supply.ts'

const STABLE: Offer = { ...OFFER, runc: '1', paths: '1', xz: '1' }
/** Nothing but runc may come from it. Only its runc needs `paths`. */
const TESTING: Offer = { runc: ['5', 'lib, paths'], lib: '9', shell: '9', libnew: '1' }
const SHIPPED = 'lib 1, paths 1, runc 5, shell 1'
const stranger = await makeKey()

const rootOf = (lock: Lock): string =>
  packagesOf(lock, 'root')
    .map(item => `${item.name} ${item.version}`)
    .join(', ')

/** A checkout whose lock has runc 5 of `testing`, and a cache that has no package yet. */
async function setUp(t: Test) {
  const debian = await startDebian(t)
  const { root, cache, mirror } = debian
  process.env.ORLOP_NODE_MIRROR = 'off'
  const path = join(root, 'image/packages.json')
  const request = JSON.parse(readFileSync(path, 'utf8'))
  const optional = { archive: 'main', components: ['main'], optional: true }
  request.suites.push(
    { name: 'trixie-updates', ...optional },
    { name: 'testing', ...optional, packages: ['runc'] },
  )
  request.groups.root.wanted.push('runc')
  request.groups.tools.wanted.push('xz')
  writeFileSync(path, JSON.stringify(request))
  await debian.offer(STABLE, {}, { 'trixie-updates': {}, testing: TESTING })
  const lock = async () => (await refreshLock(root, debian)).lock
  await lock()
  const context = () => ({ ...debian, supply: supplyOf(root, debian) })
  const look = async (wish: FixCheckOptions) => {
    const { contents, changes, warnings } = await lookForFixes(wish, {
      ...debian,
      variant: undefined,
      extensions: [],
    })
    const said = warnings.filter(({ key }) => key.startsWith('suite-'))
    return {
      contents,
      seen: {
        root: rootOf(contents.lock),
        changed: changes.map(({ source }) => source),
        warnings: said.map(({ what, why }) => `${what}: ${why}`.replaceAll(mirror.url, 'MIRROR')),
      },
    }
  }
  return {
    ...debian,
    lock,
    look,
    context,
    build: async () => await fetchImageOrRefresh(await readLock(root), undefined, context()),
    emptyCache: () => rmSync(join(cache.root, 'debs'), { recursive: true, force: true }),
  }
}

t.test('only runc comes from testing, and corrections come from trixie-updates', async t => {
  const { offer, lock, root, notes } = await setUp(t)
  t.equal(rootOf(await readLock(root)), SHIPPED)
  await offer(STABLE, {}, { 'trixie-updates': { lib: '2' }, testing: { ...TESTING, runc: '6' } })
  t.equal(rootOf(await lock()), 'lib 2, runc 6, shell 1')
  await offer(STABLE, { runc: '7' }, { 'trixie-updates': {}, testing: { runc: '6' } })
  t.equal(rootOf(await lock()), 'lib 1, runc 7, shell 1', 'a higher runc of the stable release wins')
  t.strictSame(notes, [])
})

t.test('the released runc stays, with a warning, and other fixes go on', async t => {
  const { offer, look, mirror, emptyCache, build } = await setUp(t)
  const { contents: baseline } = await look({ isFirst: true })
  await build()
  const held =
    "The fixes of runc from Debian's testing do not arrive: runc is held at 5, and gets no fixes. Other fixes go on"
  const unfit = `${held}. The cause: its runc 6 does not fit: wanted runc needs`
  const broken = `${held}; use a mirror that keeps testing up to date. The cause: MIRROR/dists/testing/InRelease:`
  const fixes = { shell: ['2', 'lib'], paths: '2' } satisfies Offer
  // Each night begins with the release of the night before.
  let last = baseline
  const check = async (warning: string) => {
    const { contents, seen } = await look({ baseline: last })
    const changed = last === baseline ? ['paths', 'shell'] : []
    t.strictSame(seen, { root: 'lib 1, paths 2, runc 5, shell 2', changed, warnings: [warning] })
    last = contents
  }
  for (const [testing, warning] of [
    [{ ...TESTING, runc: ['6', 'lib (>= 9)'] }, `${unfit} lib (>= 9), but lib is at 1`],
    [{ ...TESTING, runc: ['6', 'libnew'] }, `${unfit} libnew, but no suite has libnew`],
    [{ runc: '4' }, `${held}. The cause: its runc 4 is older`],
    [{}, `${held}. The cause: it has no runc`],
  ] satisfies [Offer, string][]) {
    await offer(STABLE, fixes, { testing })
    await check(warning)
  }
  await offer(STABLE, fixes)
  await check(`${broken} not found`)
  await publish(mirror, { suite: 'testing', packages: stanza('runc', '6'), secret: stranger.secret })
  await check(`${broken} the signature of the index is not valid: it is not signed by any key in image/keys`)

  emptyCache()
  await t.rejects(look({ baseline }), {
    message: 'runc 5 has left the mirror (superseded), and machines must not get an older version',
  })
  await offer(STABLE, fixes, { testing: { runc: '6' } })
  t.strictSame((await look({ baseline })).seen, {
    root: 'lib 1, runc 6, shell 2',
    changed: ['paths', 'runc', 'shell'],
    warnings: [],
  })
})

t.test('a mirror that has never had testing or trixie-updates', async t => {
  const { offer, look, build, lock, notes, context } = await setUp(t)
  await offer(STABLE)
  const stable = 'lib 1, runc 1, shell 1'
  const warning =
    "The fixes of runc from Debian's testing do not arrive: runc 1 of trixie is used, which gets fixes late or never. " +
    'Other fixes go on; use a mirror that keeps testing up to date. The cause: MIRROR/dists/testing/InRelease: not found'
  const first = await look({ isFirst: true })
  t.strictSame(first.seen, { root: stable, changed: [], warnings: [warning] }, 'cluster create')
  t.strictSame((await look({ baseline: first.contents })).seen, first.seen, 'a night')
  t.has((await look({})).seen, { root: stable, warnings: [warning] }, 'after a release without contents')

  const built = await build()
  t.equal(rootOf(built), stable, 'a first build')
  t.match(notes.at(-1), '(older than locked: runc 1)')
  const extended = await fetchExtensionOrRefresh(built, 'more', { wanted: ['extra'], exclude: {} }, context())
  t.strictSame(extended.groups['extension-more'], ['extra'])
  t.equal(rootOf(await lock()), stable, 'orlop lock')
  t.match(notes.at(-1), /^Debian's testing is not used \(.*: not found\); runc 1 comes from trixie$/)

  await offer(STABLE, {}, { testing: TESTING })
  t.has((await look({ baseline: first.contents })).seen, { root: SHIPPED }, 'until it gets the suite')
})

t.test('the locked runc has left testing', async t => {
  const { offer, build, lock, look, history, emptyCache, cache } = await setUp(t)
  await offer(STABLE, {}, { testing: { runc: '6' } })
  t.equal(rootOf(await build()), 'lib 1, runc 6, shell 1', 'a build takes the next one')
  rmSync(join(cache.root, 'locks'), { recursive: true })
  await offer(STABLE, {}, { testing: { runc: ['7', 'libnew'] } })
  t.equal(rootOf(await build()), 'lib 1, runc 1, shell 1', 'or the stable one, if that does not fit')
  const { contents: baseline } = await look({ isFirst: true })

  const service = await startSnapshot(async (_archive, _time, path) => history.get(path))
  t.teardown(() => service.stop())
  process.env.ORLOP_DEBIAN_SNAPSHOT = service.url
  t.equal((await look({ baseline })).seen.root, SHIPPED, "a cluster gets that of Orlop's lock where it can")
  emptyCache()
  const kept = await lock()
  t.equal(rootOf(kept), SHIPPED, 'and orlop lock keeps it')
  t.equal(kept.packages.find(({ name }) => name === 'runc')!.date, KEY_DATE + 10)
})

t.test('a correction stays when the mirror loses trixie-updates', async t => {
  const { offer, look, mirror } = await setUp(t)
  const updates = { shell: ['2', 'lib (= 2)'], lib: '2' } satisfies Offer
  await offer(STABLE, {}, { 'trixie-updates': updates, testing: TESTING })
  const { contents } = await look({ isFirst: true })
  await offer({ ...STABLE, shell: ['1', 'lib (= 1)'] }, {}, { testing: TESTING })
  const seen = { root: 'lib 2, paths 1, runc 5, shell 2', changed: [], warnings: [] }
  t.strictSame((await look({ baseline: contents })).seen, seen)
  await publish(mirror, { suite: 'trixie-updates', packages: '', secret: stranger.secret })
  t.match(
    (await look({ baseline: contents })).seen.warnings.join('\n'),
    /^Debian's trixie-updates is not read: .*not signed/,
  )
})

t.test('a stanza is found wherever the index is cut', async t => {
  const [runc, last] = [stanza('runc', '1'), stanza('zsh', '1')]
  const text = [stanza('crun', '1', { Provides: 'runc' }), runc, stanza('runc-doc', '1'), last].join('\n')
  for (const size of [1, 2, 7, text.length]) {
    const pieces = async function* () {
      for (let at = 0; at < text.length; at += size) yield text.slice(at, at + size)
    }
    t.equal(await stanzasOf(pieces(), ['runc', 'zsh']), `${runc}\n${last}`)
  }
})
