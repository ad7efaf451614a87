// The real builder, with real packages of the lock that are changed as an upload of Debian's might change them.

import { randomBytes } from 'node:crypto'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { pinnedNode } from '../../build/bundle/host/pinned.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { builderHere } from '../../build/cluster/host/builders.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import { openDeb, walkTar } from '../../build/deb/host/archive.ts'
import { fetchPackages } from '../../build/deb/host/fetch.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { supplyOf } from '../../build/deb/host/supply.ts'
import type { Lock } from '../../build/deb/lock.ts'
import { buildImage, prepareSystem } from '../../build/host/image.ts'
import { root } from '../../build/place.ts'
import { contentsOf } from '../../build/refresh/compare.ts'
import type { Warning } from '../../build/refresh/warnings.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { readText } from '../../build/rootfs/host/read-content.ts'
import { Findings } from '../../build/tolerance.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { lockedAs, makeDeb, type TarItem } from '../lib/deb/deb.ts'
import { patience } from '../lib/pace.ts'

t.setTimeout(patience(1_500_000))
const top = await temporaryFolder(t, tmpdir(), 'orlop-changed-')
const cache = await Cache.open()
const shipped = await readLock(root)
const keys = (await openKeys(join(top, 'keys'))).folder
const common = { root, cache, keys, progress: silent, quick: true }

type Change = [name: string, edit: (items: TarItem[]) => TarItem[]]
const without = (pattern: RegExp) => (items: TarItem[]) => items.filter(({ name }) => !pattern.test(name))
const adding = (name: string, content: string | Buffer) => (items: TarItem[]) => [...items, { name, content }]

/** Returns the lock with repacked packages, which are in the cache until the test ends. */
async function changed(...changes: Change[]): Promise<Lock> {
  const lock = structuredClone(shipped)
  for (const [name, edit] of changes) {
    const item = lock.packages.find(one => one.name === name)!
    const mirrors = supplyOf(root, common)(shipped)
    const path = (await fetchPackages([item], { ...common, mirrors })).get(item.sha256)!
    const { control, data } = await openDeb(path)
    const items: TarItem[] = []
    const recipe = { name, control: '', compression: 'none' as const }
    await walkTar(path, data, (header, content) => items.push({ ...header, content }))
    await walkTar(path, control, (header, content) => {
      if (header.name === './control') recipe.control = content.toString()
    })
    const bytes = await makeDeb({ ...recipe, items: edit(items) })
    const { sha256, size } = lockedAs(name, bytes)
    const target = cache.path('debs', sha256)
    await mkdir(dirname(target), { recursive: true })
    await writeFile(target, bytes)
    t.teardown(() => rm(target, { force: true }))
    Object.assign(item, { sha256, size })
  }
  return lock
}

const NO_WCURL: Change = ['curl', without(/bin\/wcurl$/)]
const NO_FIRMWARE: Change = ['firmware-realtek', without(/rtl8168h-2\.fw$/)]
const NEW_USER: Change = ['sudo', adding('./usr/lib/sysusers.d/new.conf', 'u new - "A new daemon"\n')]

t.test('each change stops a developer', async t => {
  for (const [change, message] of [
    [NO_WCURL, /"usr\/bin\/wcurl" .* matches nothing/],
    [NO_FIRMWARE, /^the image lacks firmware for r8169 /],
    [NEW_USER, /asks for the user new, which has no number/],
  ] as const)
    await t.rejects(prepareSystem({ ...common, isOutline: true, lock: await changed(change) }), { message })
})

t.test('the builder makes a release of them all, and warns again when it has nothing to build', async t => {
  const settings = { id: '', variant: 'default', extensions: [] }
  const places = { keys, path: join(top, 'releases') }
  const plan = { keys, history: [], shown: String, settings }
  const releases = new Releases(plan, new Passphrases(undefined, undefined), silent, places)
  const builder = builderHere({ folder: top, progress: silent, signal: new AbortController().signal })
  const lock = await changed(NO_WCURL, NO_FIRMWARE, NEW_USER)
  const contents = contentsOf(lock, { variant: undefined, extensions: [] }, pinnedNode().version)
  const told: Warning[][] = []
  const packages = { contents, changes: [], notes: '', warnings: [] }
  const make = () => releases.make(builder, { isQuick: true, packages, onWarnings: all => told.push(all) })
  const version = await make()
  await releases.offer()
  t.equal(await make(), version)
  t.strictSame(told[1], told[0])
  t.strictSame(
    told[0]!.map(({ key, why }) => [key, why.split('. ')[0]]),
    [
      ['build-accounts', 'the user new has the number 698'],
      ['build-files', 'no package has usr/bin/wcurl'],
      ['build-firmware', 'the image lacks firmware for r8169 (rtl_nic/rtl8168h-2.fw)'],
    ],
  )
  const { system } = await prepareSystem({ ...common, isOutline: true, lock, tolerate: () => {} })
  const passwd = system.composed.tree.get('etc/passwd')
  t.match(passwd?.type === 'file' && readText(passwd.content), '\nnew:x:698:698:A new daemon:/:')
})

t.test('a kernel may lose a driver, but not the root file system', async t => {
  const kernel = shipped.groups.kernel!.find(name => /^linux-image-\d/.test(name))!
  const prepare = async (pattern: RegExp, findings = new Findings()) => {
    const lock = await changed([kernel, without(pattern)])
    await prepareSystem({ ...common, isOutline: true, lock, tolerate: findings.tolerate })
    return findings.warnings().map(({ why }) => why.split('. ')[0])
  }
  t.strictSame(await prepare(/\/sata_sil\.ko/), ['the kernel has no module sata_sil'])
  await t.rejects(prepare(/\/erofs\.ko/), { message: /this kernel has no module 'erofs'$/ })
})

t.test("fixes may use metal's whole ESP, and no more", async t => {
  /** Adds one valid update of Intel's, which no compression shrinks. */
  const grown = (mebibytes: number) => {
    const update = randomBytes(mebibytes << 20)
    update.writeUInt32LE(1, 0)
    update.writeUInt32LE(update.length, 32)
    return changed(['intel-microcode', adding('./usr/lib/firmware/intel-ucode/ff-ff-ff', update)])
  }
  const build = async (lock: Lock, findings?: Findings) => {
    const out = join(top, 'metal')
    await buildImage({
      ...common,
      variant: 'metal',
      out,
      lock,
      mayRefresh: false,
      tolerate: findings?.tolerate,
    })
    return findings?.warnings().map(({ key }) => key)
  }
  const lock = await grown(22)
  await t.rejects(build(lock), { message: /a esp must have 2 times that/ })
  t.strictSame(await build(lock, new Findings()), ['build-size'])
  t.strictSame(await build(lock, new Findings()), ['build-size'], 'also when all is in the cache')
  await t.rejects(build(await grown(32), new Findings()), { message: /and the ESP has room for \d+ MiB$/ })
})
