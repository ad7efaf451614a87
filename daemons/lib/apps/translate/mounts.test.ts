import { readdirSync } from 'node:fs'
import t from 'tap'
import {
  bind,
  FOLDER,
  fileSource,
  projectOf,
  revisionOf,
  translationOf,
  volume,
} from '../../../../test/lib/apps/revisions.ts'
import { keyOf } from '../revision.ts'
import { sourcesOf } from './needs.ts'
import { SENT_BYTES_MAX } from './source.ts'

const ROOT = { path: '', kind: 'folder', mode: 0o755 }
const file = path => ({ path, kind: 'file', mode: 0o644, content: 'eA==' })
const folder = (...entries) => ({ kind: 'folder', isEmpty: false, bytes: 1, entries: [ROOT, ...entries] })
const web = (...volumes) => ({ web: { volumes } })
const at = sources =>
  Object.fromEntries(Object.entries(sources).map(([name, source]) => [`${FOLDER}/${name}`, source]))

t.test("paths of the system are the machine's own, and the client does not look at them", async t => {
  const services = web(
    { ...bind('/etc/localtime', '/t'), read_only: true },
    bind('/', '/host'),
    bind('/tmp/shop/x', '/x'),
  )
  const options = { folder: '/tmp/shop' }
  t.strictSame(revisionOf(services, options).services[0].container.HostConfig.Binds, [
    '/etc/localtime:/t:ro',
    '/:/host:rw',
  ])
  t.strictSame(sourcesOf(projectOf(services).compose, options.folder).paths, ['/tmp/shop/x'])
  const socket = { volumes: [bind('/var/run/docker.sock', '/s')] }
  t.equal(revisionOf({ a: {}, b: socket }).services[0].isAtHome, true)
  t.equal(revisionOf({ a: {}, b: { ...socket, deploy: { mode: 'global' } } }).homeMetadata, undefined)
})

t.test('a missing or empty source is data, which Docker may not make', async t => {
  const services = web(
    bind('./db', '/a'),
    bind('./acme.json', '/b'),
    bind('/srv/x', '/c'),
    bind('/data', '/d'),
  )
  const {
    data,
    services: [{ container }],
  } = revisionOf(services, { sources: at({ 'acme.json': fileSource('') }) })
  t.strictSame(
    data.map(({ kind, path }) => `${kind} ${path}`),
    [
      'folder /srv/x',
      'file /var/lib/apps/shop/project/acme.json',
      'folder /var/lib/apps/shop/project/db',
      'folder /var/lib/apps/shop/root/data',
    ],
  )
  t.equal(container.HostConfig.Binds, undefined)
  t.equal(container.HostConfig.Mounts.length, 4)
})

t.test('data stays data, and sent files do not become data by going missing', async t => {
  const services = web(bind('./db', '/db'))
  const sources = at({ db: folder(file('x')) })
  const isData = (options, given = services) => revisionOf(given, options).data.length === 1
  t.equal(isData({ sources }), false)
  t.equal(isData({ sources, dataPaths: [FOLDER] }), true)
  t.equal(isData({ sources, choices: { data: [`${FOLDER}/db`] } }), true)
  const copy = {
    folder: '/srv/ci',
    sources: { '/srv/ci/db': folder(file('x')) },
    running: revisionOf(services),
  }
  t.equal(isData(copy, web(bind('/srv/ci/db', '/db'))), true, 'also from another copy of the project')
  const running = revisionOf(services, { sources })
  t.match(translationOf(services, { running }).refusals, [/\.\/db is missing or empty.*--data \.\/db/])
  t.match(translationOf(services, { sources }).notes, [
    /^web cannot write to \.\/db.*--data \.\/db.*--empty-data \.\/db/,
  ])
})

t.test('a sent folder gets the mount points that lie in it', async t => {
  const services = web(
    bind('./src', '/app'),
    { type: 'volume', target: '/app/a/modules' },
    bind('./env', '/app/.env'),
    volume('v', '/app/a/modules/deep'),
  )
  const { files } = revisionOf(services, { sources: at({ src: folder(), env: fileSource('x') }) }).services[0]
  t.strictSame(
    files[0].entries.map(({ kind, path }) => `${kind} ${path}`),
    ['folder ', 'folder a', 'folder a/modules', 'file .env'],
  )
})

t.test('volumes are data unless their content is elsewhere', async t => {
  const nfs = { name: 'far', driver_opts: { type: 'nfs', device: ':/x' } }
  const services = web(
    { ...volume('v', '/v'), volume: { nocopy: true, subpath: 's' } },
    volume('nfs', '/n'),
    { type: 'tmpfs', target: '/m', tmpfs: { size: '1024', mode: 0o1777 } },
  )
  const images = { web: { reference: 'web:1', volumes: ['/v/', '/m', '/var/lib/my db'] } }
  const revision = revisionOf(services, {
    images,
    top: { volumes: { v: { name: 'old', external: true }, nfs } },
  })
  t.strictSame(revision.data, [
    { kind: 'volume', name: 'old', isExternal: true },
    { kind: 'volume', name: 'shop_web_var-lib-my.20db', isExternal: false },
  ])
  const [{ data, volumes, container }] = revision.services
  t.strictSame(data, revision.data.map(keyOf))
  t.strictSame(volumes, [{ name: 'far', options: nfs.driver_opts }])
  t.strictSame(container.HostConfig.Mounts[0].VolumeOptions, { NoCopy: true, Subpath: 's' })
  t.strictSame(container.HostConfig.Mounts[2].TmpfsOptions, { SizeBytes: 1024, Mode: 0o1777 })
  const agent = { deploy: { mode: 'global' }, volumes: [volume('v', '/v')] }
  t.strictSame(revisionOf({ agent }).data, [])
  t.strictSame(revisionOf({ agent }).services[0].volumes, [{ name: 'shop_v' }])
  t.match(translationOf({ agent, ...web(volume('v', '/v')) }).refusals, [/cannot share volume shop_v/])
})

t.test('secrets and configs are sent files', async t => {
  const services = {
    web: {
      secrets: [{ source: 'f' }, { source: 'e', target: 't', mode: '0400', uid: '5' }],
      configs: [{ source: 'c', mode: 288 }],
    },
  }
  const top = {
    secrets: { f: { file: `${FOLDER}/f` }, e: { environment: 'E' }, unused: { file: '/u' } },
    configs: { c: { content: 'a$$b' } },
  }
  const { files } = revisionOf(services, {
    top,
    sources: at({ f: fileSource('', 0o600) }),
    variables: { E: '$$' },
  }).services[0]
  t.strictSame(
    files.map(({ target, entries: [{ mode, uid, content }] }) => [target, mode, uid, atob(content)]),
    [
      ['/run/secrets/f', 0o444, undefined, ''],
      ['/run/secrets/t', 0o400, 5, '$$'],
      ['/c', 0o440, undefined, 'a$b'],
    ],
  )
  t.strictSame(sourcesOf(projectOf(services, { top }).compose, FOLDER), {
    paths: [`${FOLDER}/f`],
    variables: ['E'],
  })
  t.match(translationOf(services, { top }).refusals, [/^secrets\.f\.file: \.\/f is missing/, /E is not set/])
})

t.test('sent files have a limit, which counts their real bytes and each source once', async t => {
  const sources = at({ a: { ...fileSource('x'.repeat(SENT_BYTES_MAX)), bytes: 1 }, b: fileSource('x') })
  t.strictSame(translationOf(web(bind('./a', '/1'), bind('./a', '/2')), { sources }).refusals, [])
  t.match(translationOf(web(bind('./b', '/1'), bind('./a', '/2')), { sources }).refusals, [
    /over 2 MiB; the largest are \.\/a \(2 MiB\), \.\/b \(1 B\)/,
  ])
})

t.test('a list of files that could write outside its folder is refused', async t => {
  const link = content => ({ path: 'l', kind: 'link', mode: 0o777, content })
  const refusalsOf = entries =>
    translationOf(web(bind('./a', '/a')), { sources: at({ a: folder(...entries) }) }).refusals
  t.strictSame(refusalsOf([file('x'), link('x')]), [])
  for (const entries of [
    [file('../x')],
    [file('/x')],
    [file('a/b')],
    [file('x'), file('x')],
    [link('..')],
    [link('/etc')],
    [link('.'), file('l/x')],
  ])
    t.match(refusalsOf(entries), [/its files is invalid/], JSON.stringify(entries))
})

t.test('a missing source that nobody writes is refused', async t => {
  const reader = web({ ...bind('./conf/app', '/c'), read_only: true })
  t.strictSame(
    translationOf(reader).refusals.map(line => line.split(': ')[1]),
    [
      './conf/app is missing, and no service writes it. Create it, or add --empty-data ./conf/app for an empty folder',
    ],
  )
  t.strictSame(translationOf({ ...reader, job: { volumes: [bind('./conf', '/c')] } }).refusals, [])
  t.match(translationOf(web(bind('./app.conf', '/c'))).notes, [/becomes an empty folder/])
})

t.test('the writers and readers of a path of the system live at home', async t => {
  const reads = path => ({ volumes: [{ ...bind(path, '/x'), read_only: true }] })
  const writes = path => ({ volumes: [bind(path, '/x')] })
  const { revision, notes } = translationOf({
    a: reads('/etc/keys/live'),
    b: writes('/etc/keys'),
    c: writes('/var/log/c'),
    d: reads('/etc/ssl'),
    e: writes('/etc/localtime'),
  })
  t.strictSame(
    revision.services.filter(one => one.isAtHome).map(one => `${one.name} ${one.stopsFirst}`),
    ['a ', 'b it has data', 'c it has data'],
  )
  t.strictSame(
    revision.data.map(({ path }) => path),
    ['/etc/keys', '/etc/keys/live', '/var/log/c'],
  )
  t.match(notes, [
    /^paths that the system lacks are data.* \(\/etc\/keys\/live, \/etc\/keys, \/var\/log\/c\)$/,
  ])
  t.match(translationOf({ f: writes('/etc/docker') }).notes, [/^f lives at the app's home.*not exported/])
})

t.test("nothing that the image has below /etc becomes an app's data", async t => {
  const names = readdirSync(new URL('../../../../image/overlay/etc', import.meta.url))
  t.strictSame(revisionOf(web(...names.map(name => bind(`/etc/${name}`, `/${name}`)))).data, [])
})
