// Debian's component non-free-firmware: only for named packages, and a mirror may lack it.
import { hash } from 'node:crypto'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { FakeMirror, KEY_DATE, makeKey, signRelease, stanza } from '../../../test/lib/deb/mirror.ts'
import { storeXz } from '../../../test/lib/deb/xz.ts'
import { Cache } from '../../cache/host/cache.ts'
import { parseRequest } from '../request.ts'
import { fetchPackages } from './fetch.ts'
import { extendLock, makeLock, type RelockContext } from './relock.ts'

const key = await makeKey()
const PACKAGES = {
  main: [stanza('tool', '1', { Depends: 'blob | free' }), stanza('free', '1'), stanza('extra', '1')],
  'non-free-firmware': ['blob', 'card'].map(name =>
    stanza(name, '1', { Filename: `pool/non-free-firmware/f/${name}/${name}_1_amd64.deb` }),
  ),
}
const NON_FREE_INDEX = '/dists/trixie/non-free-firmware/binary-amd64/Packages.xz'

async function setUp(t: Test): Promise<{ mirror: FakeMirror; context: RelockContext }> {
  const mirror = await FakeMirror.start()
  t.teardown(() => mirror.stop())
  const lines = ['Codename: trixie', `Date: ${new Date((KEY_DATE + 10) * 1000).toUTCString()}`, 'SHA256:']
  for (const [component, stanzas] of Object.entries(PACKAGES)) {
    const index = storeXz(Buffer.from(stanzas.join('\n')))
    mirror.files.set(`/dists/trixie/${component}/binary-amd64/Packages.xz`, index)
    lines.push(` ${hash('sha256', index)} ${index.length} ${component}/binary-amd64/Packages.xz`)
  }
  mirror.files.set(
    '/dists/trixie/InRelease',
    Buffer.from(await signRelease(`${lines.join('\n')}\n`, key.secret)),
  )
  const request = {
    architecture: 'amd64',
    suites: [{ name: 'trixie', archive: 'main', components: Object.keys(PACKAGES) }],
    groups: { root: { wanted: ['tool'] }, firmware: { wanted: ['card'], closure: false } },
  }
  const context = {
    request: parseRequest(JSON.stringify(request), 'packages.json'),
    requestName: 'packages.json',
    keys: [key.key],
    mirrors: { main: mirror.url, security: mirror.url, environment: {} },
    cache: await Cache.open(t.testdir()),
    progress: silent,
  }
  return { mirror, context }
}

t.test('a package that is not free comes by its name, never as a dependency', async t => {
  const { context } = await setUp(t)
  t.strictSame((await makeLock(context)).groups, { root: ['free', 'tool'], firmware: ['card'] })
})

t.test('a mirror without the component is named, and still serves extensions', async t => {
  const { mirror, context } = await setUp(t)
  const lock = await makeLock(context)
  mirror.files.delete(NON_FREE_INDEX)
  const cold = { ...context, cache: await Cache.open(`${t.testdirName}/cold`) }
  await t.rejects(makeLock(cold), {
    message: /dists\/trixie: the mirror lacks the component non-free-firmware/,
    hint: /ORLOP_DEBIAN_MIRROR/,
  })
  const card = lock.packages.filter(({ name }) => name === 'card')
  await t.rejects(fetchPackages(card, cold), { hint: /if the mirror lacks the component non-free-firmware/ })
  const extensions = new Map([['more', { wanted: ['extra'], exclude: {} }]])
  t.strictSame((await extendLock(lock, { ...cold, extensions })).groups['extension-more'], ['extra'])
})
