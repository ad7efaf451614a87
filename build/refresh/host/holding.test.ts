// Holds through the builder's check for fixes, with a signed mirror that drops each version that it replaces.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { OFFER, startDebian } from '../../../test/lib/deb/archive.ts'
import { pruneCache } from '../../cache/host/prune.ts'
import { refreshLock } from '../../deb/host/repository.ts'
import { ownersRequests } from '../hold.ts'
import { lookForFixes } from './look.ts'

const FIRST = { ...OFFER, shell: ['2', 'lib (= 2)'], lib: '2', xz: '1', gone: '1' }
const NEWER = { ...FIRST, shell: ['3', 'lib (= 3)'], lib: '3', box: '2' }

/** The builder has had one night without a change. */
async function setUp(t) {
  const debian = await startDebian(t)
  process.env.ORLOP_NODE_MIRROR = 'off'
  const path = join(debian.root, 'image/packages.json')
  const request = JSON.parse(readFileSync(path, 'utf8'))
  request.groups.tools.wanted.push('xz')
  request.groups.root.exclude = { gone: 'not needed' }
  writeFileSync(path, JSON.stringify(request))
  await debian.offer(FIRST)
  await refreshLock(debian.root, debian)
  const context = { ...debian, variant: undefined, extensions: [] }
  const { contents: baseline } = await lookForFixes({ isFirst: true }, context)
  const check = async (options = {}) => {
    const { changes, held = [] } = await lookForFixes({ baseline, holds: [], ...options }, context)
    return [
      changes.map(({ source }) => source),
      held.map(({ source, cause, fix }) => [source, cause, fix?.to]),
    ]
  }
  t.strictSame(await check(), [[], []])
  return { ...debian, baseline, check }
}

t.test('a held package comes from the cache, with the dependencies in its own file', async t => {
  const { offer, check, cache } = await setUp(t)
  await offer(NEWER)
  const holds = ownersRequests(['shell'])
  t.strictSame(await check({ holds }), [
    ['box'],
    [
      ['shell', 'owner', '3'],
      ['lib', 'dependencies', '3'],
    ],
  ])
  rmSync(join(cache.root, 'debs'), { recursive: true })
  await t.rejects(check({ holds }), /shell 2 must be held, and neither the cache nor a server has it/)
  await offer({ ...NEWER, tool: '2' })
  t.strictSame(
    await check({ holds: ownersRequests(['tool']) }),
    [['box', 'lib', 'shell'], []],
    'a tool moves on',
  )
})

t.test('a withdrawn upload stays, and is no fix that waits', async t => {
  const { offer, check } = await setUp(t)
  await offer({ ...FIRST, shell: ['1', 'lib'], box: '2' })
  t.strictSame(await check(), [['box'], [['shell', 'withdrawn', undefined]]])
  await t.rejects(check({ holds: undefined }), /shell would go down from 2 to 1/)
})

t.test('a file that the mirror lacks is waited for, and then held', async t => {
  const { offer, check, mirror } = await setUp(t)
  await offer({ ...FIRST, box: '2', tool: '2', lib: '2', shell: ['3', 'lib'] })
  mirror.files.delete('/pool/main/b/box/box_2_amd64.deb')
  await t.rejects(check(), /the mirror lists box 2, and lacks the files/)
  t.strictSame(await check({ holdsMissing: true }), [['shell'], [['box', 'files', '2']]])
})

t.test('a package that Debian removes, and that the image only excludes, stops nothing', async t => {
  const { offer, check } = await setUp(t)
  const { gone: _, ...rest } = NEWER
  await offer(rest)
  t.strictSame(await check(), [['box', 'lib', 'shell'], []])
})

t.test('the cache can be emptied of all but the packages of a release', async t => {
  const { offer, check, baseline, cache } = await setUp(t)
  rmSync(join(cache.root, 'in-use'), { recursive: true })
  const keptDownloads = new Set(
    baseline.lock.packages.flatMap(({ name, sha256 }) => (name === 'box' ? sha256 : [])),
  )
  await pruneCache(cache, { bytesMax: 0, holders: [], keptDownloads })
  t.strictSame(await cache.keys('debs'), [...keptDownloads])
  await offer(NEWER)
  t.match(await check({ holds: ownersRequests(['box']) }), [['lib', 'shell'], [['box']]])
})
