import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { askApi, askAsMachine, requestOf, setUpServer } from '../../test/lib/update/server.ts'
import { identify } from './host/access.ts'
import { removeToken } from './host/tokens.ts'
import { readSecret } from './host/update-path.ts'

const TARGET = { body: { action: 'target', version: '1.1.0' } }

/** Sends what nginx sends for a `proxy_pass` without further settings. */
function plainly(url, line, body = '') {
  const { host, hostname, port } = new URL(url)
  const socket = connect(Number(port), hostname)
  socket.write(
    `${line} HTTP/1.0\r\nHost: ${host}\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  )
  return text(socket)
}

t.test('machines are sent to the address at which they reached the proxy', async t => {
  const { api, ask, server, lines } = await setUpServer(t)
  await ask('m1')
  await api('groups/stable/rollout', TARGET)
  const { host } = new URL(server().url)
  for (const [headers, base] of [
    [{ 'x-forwarded-proto': 'https' }, `https://${host}`],
    [
      { 'x-forwarded-proto': 'HTTPS, http', 'x-forwarded-host': 'a.example:8443, b' },
      'https://a.example:8443',
    ],
    [
      { 'x-forwarded-host': 'a.example', 'x-forwarded-prefix': '/os/updates/' },
      'http://a.example/os/updates',
    ],
    [{ forwarded: 'for=10.0.0.1; Proto=https;host="a.example:1", proto=http' }, 'https://a.example:1'],
    [{ 'x-forwarded-prefix': '//b' }, `http://${host}`],
    [{ 'x-forwarded-host': 'a b' }, `http://${host}`],
  ])
    t.strictSame((await ask('m1', { headers })).check.codebases, [`${base}/release/amd64/1.1.0/`], base)
  t.strictSame(
    lines.filter(line => line.includes('--url')),
    [],
  )
  for (const _ of [1, 2]) await plainly(server().url, 'POST /v1/update/', requestOf('m1'))
  t.equal(lines.filter(line => line.includes('set --url to the URL of the proxy')).length, 1)
})

t.test('a prefix may be left in the path, or be removed by the proxy', async t => {
  for (const prefix of ['/updates', '/release']) {
    const { api, ask, server, admin } = await setUpServer(t, { url: `https://a.example${prefix}` })
    await ask('m1')
    await api('groups/stable/rollout', TARGET)
    for (const base of [server().url, `${server().url}${prefix}`]) {
      t.strictSame((await askAsMachine(base, 'm1')).check.codebases, [
        `https://a.example${prefix}/release/amd64/1.1.0/`,
      ])
      t.equal((await askApi(base, 'groups', { token: admin })).status, 200)
      for (const path of ['release/amd64/1.1.0/release.json', 'channel/amd64/stable.json', 'health'])
        t.equal((await fetch(`${base}/${path}`)).status, 200, `${base}/${path}`)
    }
    const page = await fetch(`${server().url}${prefix}`)
    t.equal(page.url, `${server().url}${prefix}/`)
    const links = [...(await page.text()).matchAll(/(?:src|href)="([^"]+)"/g)].map(
      ([, link]) => new URL(link, page.url),
    )
    t.strictSame(
      links.map(({ pathname }) => pathname),
      ['icon.svg', 'page.css', 'page.js'].map(name => `${prefix}/${name}`),
    )
    t.match(
      await (await fetch(page.url, { method: 'POST' })).text(),
      /^this is not the update URL; append v1\/update\/ /,
    )
  }
})

t.test('nobody counts as local behind a proxy', async t => {
  const { api, server, restart } = await setUpServer(t)
  removeToken(server().state.store.database, 'alice')
  const status = async headers => (await api('groups', { token: null, headers })).status
  t.equal(await status({}), 200)
  for (const name of ['x-real-ip', 'x-forwarded-proto', 'x-forwarded-host'])
    t.equal(await status({ [name]: 'x' }), 401, name)
  t.match(await plainly(server().url, 'GET /api/v1/groups'), /^HTTP\/1.\d 401/)
  await restart({ url: 'https://a.example' })
  t.equal(await status({}), 401)
})

t.test('the page signs in, acts and signs out through a proxy that hides its host', async t => {
  const { api, ask, admin } = await setUpServer(t, { url: 'https://a.example/updates' })
  await ask('m1')
  const own = { origin: 'https://a.example' }
  const signed = await api('session', { token: null, headers: own, body: { token: admin } })
  const set = signed.headers.get('set-cookie')
  t.match(set, /; Secure$/)
  t.notMatch(set, 'Path=', 'other programs at that host do not get the token')
  const cookie = set.split(';')[0]
  for (const [headers, status] of [
    [own, 200],
    [{ ...own, cookie: `orlop-token=revoked; ${cookie}` }, 200],
    [{ origin: 'https://b.example', 'sec-fetch-site': 'same-origin' }, 200],
    [{ origin: 'http://b.example:81', 'x-forwarded-host': 'b.example:81' }, 200],
    [{ ...own, 'sec-fetch-site': 'same-site' }, 403],
    [{ origin: 'https://b.example' }, 403],
    [{ origin: 'null' }, 403],
    [{}, 403],
  ]) {
    const answer = await api('groups/stable/rollout', {
      ...TARGET,
      token: null,
      headers: { cookie, ...headers },
    })
    t.equal(answer.status, status, JSON.stringify(headers))
  }
  const signOut = headers =>
    api('session', { method: 'DELETE', token: null, headers: { cookie, ...headers } })
  t.equal((await signOut({ origin: 'https://b.example' })).status, 403)
  t.strictSame((await signOut(own)).headers.getSetCookie(), [
    'orlop-token=; Max-Age=0',
    'orlop-token=; Path=/; Max-Age=0',
  ])
})

t.test('a real agent updates by a server without --release, from a --url with a path', async t => {
  const files = await setUpServer(t, { url: 'http://a.example/updates' })
  const { api, server } = await setUpServer(t, { releases: [], url: `${files.server().url}/updates` })
  const machine = await TestMachine.make(blocksOf([1, 2]), {
    slotBytes: 4 << 20,
    trusted: files.mirror.rootDocument(),
  })
  t.teardown(() => machine.remove())
  await machine.write('etc/coreos/update.conf', `SERVER=${server().url}/updates/v1/update/\n`)
  await machine.write('proc/sys/kernel/random/boot_id', 'boot-1\n')
  await machine.boot()
  await api('groups', { body: { id: 'stable' } })
  await api('groups/stable/rollout', TARGET)
  await (await machine.engine()).check({ isOnDemand: true })
  t.strictSame((await api('groups/stable')).body.states, { installed: 1 })
})

t.test('without tokens, only a caller on loopback that names loopback may look', async t => {
  for (const [address, host, role] of [
    ['127.0.0.1', 'localhost', 'viewer'],
    ['127.0.0.1', 'example.test', 'none'],
    ['192.0.2.7', 'localhost', 'none'],
    ['::ffff:192.0.2.7', 'localhost', 'none'],
    ['2001:db8::1', 'localhost', 'none'],
    [undefined, 'localhost', 'none'],
  ]) {
    const request = { peer: { address }, header: name => ({ host })[name] }
    t.equal((await identify(request, { isOpen: true })).role, role, `${address} for ${host}`)
  }
})

t.test('an empty or missing secret file is refused', async t => {
  const folder = t.testdir({ empty: '' })
  await t.rejects(readSecret(`${folder}/empty`), /must be a secret/)
  await t.rejects(readSecret(`${folder}/missing`), /no such file/)
})
