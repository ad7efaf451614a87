import { spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { link, mkdir, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { blobPath } from '../../deb/host/blobs.ts'
import { parseBound } from '../evict.ts'
import { Cache } from './cache.ts'
import { pruneCache } from './prune.ts'
import { holdFor } from './users.ts'

const BYTES = 256 * 1024
const keyOf = (name: string) => createHash('sha256').update(name).digest('hex')

/** A cache with entries `KIND/NAME` of equal size that an earlier process left, the oldest first. */
async function fill(t: Test, ...names: string[]) {
  const cache = await Cache.open(t.testdir())
  const pathOf = (name: string) => join(cache.root, dirname(name), keyOf(name))
  for (const [index, name] of names.entries()) {
    await put(pathOf(name), randomBytes(BYTES))
    await utimes(pathOf(name), index + 1, index + 1)
  }
  const prune = async (count: number, more = {}) => {
    await pruneCache(cache, { bytesMax: count && (count + 0.5) * BYTES, holders: [], ...more })
    return names.filter(name => existsSync(pathOf(name)))
  }
  return { cache, pathOf, prune }
}

async function put(path: string, content: string | Buffer): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  await writeFile(path, content)
}

t.test('the least recently used entries go first, and downloads last', async t => {
  const all = ['debs/old', 'initrd/a', 'root-base/b', 'debs/new', 'initrd/c']
  const { prune } = await fill(t, ...all)
  t.strictSame(await prune(5), all)
  t.strictSame(await prune(0, { isDryRun: true }), all)
  t.strictSame(await prune(3), ['debs/old', 'debs/new', 'initrd/c'])
  t.strictSame(await prune(0, { keepsDownloads: true }), ['debs/old', 'debs/new'])
  t.strictSame(await prune(1), ['debs/new'])
})

t.test('files that are not entries stay', async t => {
  const { cache, prune } = await fill(t, 'photos/a', 'initrd/b')
  await mkdir(join(cache.root, 'in-use/folder'), { recursive: true })
  await put(join(cache.root, 'tools/hammer'), 'mine')
  t.strictSame(await prune(0), ['photos/a'])
  t.strictSame(await readdir(join(cache.root, 'tools')), ['hammer'])
  t.strictSame(await readdir(join(cache.root, 'partial')), [])
})

t.test('an entry stays while another process uses it, and is the newest afterwards', async t => {
  const { cache, pathOf, prune } = await fill(t, 'tools/used', 'tools/idle')
  const script = `const { Cache } = await import(${JSON.stringify(import.meta.resolve('./cache.ts'))})
    console.log((await Cache.open(${JSON.stringify(cache.root)})).has('tools', '${keyOf('tools/used')}'))
    process.stdin.resume()`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script])
  t.teardown(() => void child.kill('SIGKILL'))
  await once(child.stdout, 'data')
  t.ok((await stat(pathOf('tools/used'))).mtimeMs > (await stat(pathOf('tools/idle'))).mtimeMs)
  t.strictSame(await prune(0), ['tools/used'])
  child.kill('SIGKILL')
  await once(child, 'exit')
  t.strictSame(await prune(0), [])
})

t.test('the tools of a machine stay until it is destroyed', async t => {
  const { cache, pathOf, prune } = await fill(t, 'tools/a', 'registry/b', 'tools/c', 'tools/d')
  const [recorded, older] = [join(cache.root, 'one.json'), join(cache.root, 'two.json')]
  await put(
    recorded,
    JSON.stringify(['-L', `${pathOf('tools/a')}/usr/share/qemu`, `cmd:node '${pathOf('registry/b')}'`]),
  )
  await put(older, JSON.stringify([pathOf('tools/c')]))
  await holdFor(cache.root, recorded)
  t.strictSame(await prune(0, { holders: [older] }), ['tools/a', 'registry/b', 'tools/c'])
  await rm(recorded)
  t.strictSame(await prune(0), [])
  t.strictSame(await readdir(join(cache.root, 'in-use')), [])
})

t.test('a blob goes with the last index that lists it, and never while a package is unpacked', async t => {
  const { cache, pathOf } = await fill(t)
  const names = ['shared', 'own', 'linked', 'unlisted']
  const blob = (name: string) => blobPath(cache.root, keyOf(name))
  for (const name of names) await put(blob(name), randomBytes(BYTES))
  await put(pathOf('unpacked/old'), JSON.stringify(['shared', 'own', 'linked'].map(keyOf)))
  await mkdir(pathOf('tools/a'), { recursive: true })
  await link(blob('linked'), join(pathOf('tools/a'), 'file'))
  cache.path('tools', keyOf('tools/a'))
  const index = cache.path('unpacked', keyOf('unpacked/new'))
  t.equal((await pruneCache(cache, { bytesMax: 0, holders: [] })).removed, 0)
  await put(index, JSON.stringify([keyOf('shared')]))
  const { freedBytes } = await pruneCache(cache, { bytesMax: 0, holders: [] })
  t.strictSame(
    names.filter(name => existsSync(blob(name))),
    ['shared'],
  )
  t.equal(Math.round(freedBytes / BYTES), 2, 'the linked file still takes its space')
})

t.test('the bound', async t => {
  t.strictSame(['', 'off', '0', '500M', '1.5 GB', '2GiB'].map(parseBound), [
    5e9,
    Infinity,
    0,
    5e8,
    1.5e9,
    2 ** 31,
  ])
  for (const text of ['5', 'lots', '-1G']) t.throws(() => parseBound(text), /ORLOP_CACHE_MAX must be a size/)
})

t.test('opening removes only the partial work of a process that has ended', async t => {
  const own = `${process.pid}-0123456789ab`
  const root = t.testdir({ partial: { [own]: '', '99999999-0123456789ab': '', notes: '' } })
  await Cache.open(root)
  t.strictSame((await readdir(join(root, 'partial'))).sort(), [own, 'notes'])
})

t.test(
  "Node's tarballs go before Debian's packages, because the Node project keeps every release",
  async t => {
    const { prune } = await fill(t, 'debs/old', 'node/new')
    t.strictSame(await prune(1), ['debs/old'])
  },
)
