import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { basename, dirname } from 'node:path'
import t from 'tap'
import { keyOf } from '#lib/apps/revision.ts'
import { AppData } from './data.ts'
import { dataOf, Replacement } from './replace.ts'

const HOME = { id: 'a', name: 'core-01' }
const KEYS = ['volume shop_db', '/var/lib/apps/shop/project/up', '/srv/found']
const REVISION = { app: 'shop', services: [], data: dataOf(KEYS) }
const HEAD = { phase: 'running', home: HOME, made: KEYS, generation: 2, transferredIn: 1 }

/** The home of `shop`, where each datum has the file `rows`. `/srv/found` was there before the app. */
async function home(t) {
  const [root, known] = [t.testdir(), new Map()]
  const volumes = {
    inspectVolume: async name => known.get(name),
    async createVolume({ Name, Labels }) {
      known.set(Name, { Mountpoint: `${root}/volumes/${Name}/_data`, Labels })
    },
  }
  const data = new AppData({ root, machine: HOME, volumes, log() {} })
  const state = { runs: false }
  const replacement = new Replacement({
    root,
    machine: HOME,
    data,
    volumes,
    runs: async () => state.runs,
    log() {},
  })
  await fs.mkdir(`${root}/srv/found`, { recursive: true })
  await data.makeData(REVISION, [], undefined)
  const paths = await Promise.all(REVISION.data.map(datum => data.pathOf(keyOf(datum))))
  for (const path of paths) await fs.writeFile(`${path}/rows`, 'old')
  const rows = (suffix = '') =>
    Promise.all(paths.map(path => fs.readFile(`${path}${suffix}/rows`, 'utf8').catch(() => '-')))
  const unpack = async () => {
    const { parts } = await replacement.prepare({ app: 'shop', data: REVISION.data }, 1)
    for (const { place, into } of parts) {
      await fs.mkdir(`${into}/${basename(place)}`, { recursive: true })
      await fs.writeFile(`${into}/${basename(place)}/rows`, 'new')
    }
  }
  const tend = (head, pointGeneration = 2) =>
    replacement.tend('shop', () => head && { ...HEAD, ...head }, pointGeneration)
  const mayStart = () =>
    data.checkData('shop', HEAD, KEYS).then(
      () => true,
      () => false,
    )
  return { root, state, paths, replacement, rows, unpack, tend, mayStart }
}

/** Runs work until its nth rename, which every durable step has. Returns whether it was cut. */
async function cutAt(nth, work) {
  const { rename } = fs
  let count = 0
  fs.rename = (...names) => (++count === nth ? Promise.reject(new Error('power cut')) : rename(...names))
  syncBuiltinESMExports()
  await work().catch(error => (error.message === 'power cut' ? undefined : Promise.reject(error)))
  fs.rename = rename
  syncBuiltinESMExports()
  return count >= nth
}

t.test(
  'a swap that is cut at any step starts no service on mixed data, and is finished by the same call',
  async t => {
    for (let nth = 1, wasCut = true; wasCut; nth++)
      await t.test(`rename ${nth}`, async t => {
        const { replacement, rows, unpack, mayStart } = await home(t)
        await unpack()
        await replacement.noteUnpacked('shop', '5g0 id', KEYS)
        wasCut = await cutAt(nth, () => replacement.swap('shop', 1))
        t.ok(!(await mayStart()) || ['old,old,old', 'new,new,new'].includes(`${await rows()}`))
        t.equal(await replacement.holds('shop', 1, '5g0'), true)
        t.strictSame(await replacement.swap('shop', 1), KEYS)
        t.strictSame(
          [`${await rows()}`, `${await rows('.orlop-old-1')}`, await mayStart()],
          ['new,new,new', 'old,old,old', true],
        )
      })
  },
)

t.test('a backup that is not unpacked whole takes no place, and is discarded with its transfer', async t => {
  const { replacement, rows, unpack, tend, paths } = await home(t)
  await unpack()
  await t.rejects(replacement.swap('shop', 1), /the unpacked backup is gone/)
  const beside = () => fs.readdir(dirname(paths[0]))
  await tend({ generation: 1, newHome: HOME, transfer: {}, transferredIn: undefined })
  await tend({ generation: 0, transferredIn: undefined })
  t.strictSame(await beside(), ['_data', '_data.orlop-new'])
  await tend({ generation: 1, transferredIn: undefined })
  t.strictSame([await beside(), `${await rows()}`], [['_data'], 'old,old,old'])
})

t.test(
  'replaced data is deleted only if a backup holds it, and the new data runs and has a backup',
  async t => {
    for (const isSaved of [false, true])
      await t.test(isSaved ? 'saved' : 'not saved', async t => {
        const { replacement, rows, unpack, tend } = await home(t)
        await unpack()
        await replacement.noteUnpacked('shop', '5g0 id', KEYS)
        await replacement.noteSaved('shop', isSaved ? 1 : 0)
        await replacement.swap('shop', 1)
        await tend({ phase: 'failed' })
        await tend({}, 1)
        await tend(undefined)
        t.equal(`${await rows('.orlop-old-1')}`, 'old,old,old')
        await tend({})
        t.strictSame(
          [`${await rows('.orlop-old-1')}`, `${await rows()}`],
          [isSaved ? '-,-,-' : 'old,old,old', 'new,new,new'],
        )
      })
  },
)

t.test('a former home renames what was made there, and deletes nothing that no backup holds', async t => {
  const { replacement, state, rows, tend, mayStart } = await home(t)
  const elsewhere = { home: { id: 'b' } }
  await replacement.noteSaved('shop', 1)
  await tend({ ...elsewhere, generation: 2, transferredIn: undefined })
  state.runs = true
  await tend({ ...elsewhere, generation: 3, transferredIn: 2 })
  t.equal(`${await rows()}`, 'old,old,old', 'not after a deploy to another home, nor under a container')
  state.runs = false
  for (const _ of [1, 2]) await tend({ ...elsewhere, generation: 3, transferredIn: 2 }, 3)
  t.strictSame(
    [`${await rows()}`, `${await rows('.orlop-old-2')}`, await mayStart()],
    ['-,-,old', 'old,old,-', false],
  )
  t.strictSame(
    (await replacement.oldData('shop')).map(({ isHeld }) => isHeld),
    [false, false],
  )
})

t.test('a machine refuses data that it has no place for, all at once', async t => {
  const { replacement, root } = await home(t)
  const data = dataOf(['/srv/found/below', '/mnt/disk/db'])
  t.match(
    await replacement.refusals({
      app: 'blog',
      data,
      disks: { '/mnt/disk/db': `${root}/mnt/disk` },
      bytes: 1e15,
    }),
    {
      length: 3,
      0: '/srv/found/below is data of another app on core-01',
      1: /^\/mnt\/disk\/db was on the disk at .*, which core-01 lacks/,
      2: /^core-01 has room for .*, and the data has 1000 TB$/,
    },
  )
  await fs.symlink('/proc', `${root}/srv/link`)
  t.match(await replacement.refusals({ app: 'blog', data: dataOf(['/srv/link']), disks: {}, bytes: 0 }), [
    /is or has a mount point/,
  ])
})
