// One contract for the clients of Cloudflare and Hetzner, against mocks that follow the providers' references.

import { Resolver } from 'node:dns/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { openCloudflare } from '#lib/dns/cloudflare.ts'
import { openHetzner } from '#lib/dns/hetzner.ts'
import { ProviderError } from '#lib/dns/provider.ts'
import { request } from '#lib/http/host/client.ts'
import { inParallel } from '#lib/parallel.ts'
import { cloudflareApi } from './lib/dns/cloudflare.ts'
import { hetznerApi } from './lib/dns/hetzner.ts'
import { startProvider } from './lib/dns/provider.ts'
import { Records } from './lib/dns/records.ts'

const OPEN = { cloudflare: openCloudflare, hetzner: openHetzner }
/** The clients' pauses and Hetzner's actions are this much shorter than the real ones. */
const FASTER = 500
const WWW = 'www.example.com'
const CHALLENGE = '_acme-challenge.example.com'

const a = (value, more = {}) => ({ name: WWW, type: 'A', value, ttl: 60, ...more })
const txt = value => ({ name: CHALLENGE, type: 'TXT', value, ttl: 60 })
const line = ({ name, type, value, ttl }) => `${name} ${ttl} ${type} ${value}`
const errorOf = promise => promise.then(() => ({ kind: 'none' })).catch(error => error)
const kindOf = async promise => (await errorOf(promise)).kind

/** `world.token` is sent, and `world.edit` may change each reply before the client sees it. */
async function start(t, kind, options = {}) {
  const mock = await startProvider(t, kind, { actionMs: 20_000 / FASTER, ...options })
  const world = { token: mock.token, timeoutMs: 10_000, edit: (reply, _path) => reply }
  const call = async (method, path, body) => {
    const response = await request({
      url: mock.api + path,
      method,
      headers: { authorization: `Bearer ${world.token}`, 'content-type': 'application/json' },
      body: JSON.stringify(body),
      timeoutMs: world.timeoutMs,
    }).catch(error => Promise.reject(new ProviderError('down', error.message)))
    const isJson = response.headers['content-type'] === 'application/json'
    return world.edit({ ...response, body: isJson ? JSON.parse(response.body) : undefined }, path)
  }
  const provider = OPEN[kind]({ call, sleep: ms => sleep(ms / FASTER), now: Date.now })
  const [zone] = await provider.zones()
  const read = async (name = WWW) => (await provider.records(zone)).filter(record => record.name === name)
  return { mock, world, provider, zone, read }
}

for (const kind of ['cloudflare', 'hetzner']) {
  const isCloudflare = kind === 'cloudflare'
  const usualTtl = isCloudflare ? 300 : 3600
  const itemsOf = body => body.result ?? body.rrsets ?? []
  const isOwn = ({ name, type }) => name === 'example.com' && (type === 'NS' || type === 'SOA')

  t.test(`${kind}: 60 zones, and those whose records are elsewhere or unused`, async t => {
    const names = Array.from({ length: 60 }, (_, index) => `zone${index}.example`)
    const odd = ['pending', 'secondary', 'partial'].map(state => ({ name: `${state}.example`, state }))
    const { mock, provider } = await start(t, kind, { zones: [...names, 'xn--bcher-kva.example', ...odd] })
    const zones = await provider.zones()
    const listed = zones.map(zone => zone.name)
    t.strictSame(listed, [...names, 'xn--bcher-kva.example', 'pending.example'])
    t.strictSame(zones[0].nameServers, mock.nameServers)
    const noticed = zones.filter(zone => zone.notice !== undefined).map(zone => zone.name)
    t.strictSame(noticed, ['pending.example'])
  })

  t.test(`${kind}: names and values are whole and plain`, async t => {
    const { mock, provider, zone } = await start(t, kind, { zones: ['example.com', 'example.org'] })
    const relative = isCloudflare ? {} : { written: 'www' }
    for (const record of [
      a('192.0.2.1', { name: 'example.com' }),
      a('192.0.2.2', { name: '*.example.com', ttl: undefined }),
      { name: 'out.example.com', type: 'CNAME', value: 'example.net', ttl: 600 },
      { name: 'in.example.com', type: 'CNAME', value: WWW, ttl: 600, ...relative },
      { name: 'sub.example.com', type: 'NS', value: 'ns.example.net', ttl: 600 },
      txt(`say "${'x'.repeat(300)}" \\`),
      a('192.0.2.3', { name: 'example.org' }),
    ])
      mock.put(record)
    const records = (await provider.records(zone)).filter(record => !isOwn(record))
    t.strictSame(records.map(line).sort(), [
      `*.example.com ${usualTtl} A 192.0.2.2`,
      `${CHALLENGE} 60 TXT say "${'x'.repeat(300)}" \\`,
      'example.com 60 A 192.0.2.1',
      `in.example.com 600 CNAME ${WWW}`,
      'out.example.com 600 CNAME example.net',
      'sub.example.com 600 NS ns.example.net',
    ])
  })

  t.test(`${kind}: a change touches one record, and may be repeated`, async t => {
    const { mock, provider, zone, read } = await start(t, kind)
    const challenge = `-${'x'.repeat(41)}_`
    const cases = [WWW, 'example.com', '*.example.com'].map(name => [
      a('192.0.2.1', { name }),
      a('192.0.2.2', { name }),
    ])
    for (const [first, second] of [...cases, [txt(challenge), txt('a "b"')]]) {
      await provider.add(zone, first, [])
      await provider.add(zone, second, await read(first.name).then(all => all.filter(one => !isOwn(one))))
      await provider.add(zone, second, [])
      t.strictSame(mock.list().map(line), [first, second].map(line))
      const found = await read(first.name)
      for (const { value } of [first, first, second, second]) {
        const record = found.find(one => one.value === value)
        await provider.remove(zone, record)
      }
      const steps = mock.changes.splice(0).map(({ verb, left }) => [verb, ...left].join(' '))
      const [one, two] = [first.value, second.value]
      t.strictSame(steps, [`add ${one}`, `add ${one} ${two}`, `remove ${two}`, 'remove'])
    }
  })

  t.test(`${kind}: TTLs`, async t => {
    const { mock, provider, zone, read } = await start(t, kind)
    const ttls = () => mock.list().map(record => record.ttl)
    mock.put(a('192.0.2.1', { ttl: undefined }))
    await provider.add(zone, a('192.0.2.2'), await read())
    t.strictSame(ttls(), [usualTtl, isCloudflare ? 60 : usualTtl], 'an addition keeps the TTL of the others')
    await provider.setTtl(zone, await read(), 120)
    t.strictSame(ttls(), [120, 120])
    await provider.add(zone, a('192.0.2.3'), [])
    t.strictSame(ttls(), [120, 120, isCloudflare ? 60 : 120], 'also if the caller does not know them')
    const before = await read()
    t.equal(await kindOf(provider.setTtl(zone, before, 59)), 'refused')
    mock.drop(WWW, 'A')
    t.equal(await kindOf(provider.setTtl(zone, before, 90)), 'none', 'records that are gone')
  })

  t.test(`${kind}: a refusal concerns one change`, async t => {
    const { mock, provider, zone } = await start(t, kind, { recordsMax: 2 })
    mock.put({ name: WWW, type: 'CNAME', value: 'example.net' })
    const add = more => kindOf(provider.add(zone, a('192.0.2.1', more), []))
    t.equal(await add({}), 'refused', 'beside a CNAME')
    for (const name of ['www.example.org', 'notexample.com', '../x.example.com'])
      t.equal(await add({ name }), 'refused', name)
    t.equal(await add({ name: 'a.example.com', ttl: 59 }), 'refused', 'below the least TTL')
    t.equal(await add({ name: 'a.example.com' }), 'none')
    t.equal(await add({ name: 'b.example.com' }), 'refused', 'above the quota')
  })

  t.test(`${kind}: tokens`, async t => {
    const { mock, world, provider, zone, read } = await start(t, kind)
    mock.put(a('192.0.2.1'))
    const [record] = await read()
    const kinds = async token => {
      world.token = token
      const reads = [provider.zones(), read()]
      const writes = [provider.add(zone, record, [record]), provider.remove(zone, record)]
      return (await Promise.all([...reads, ...writes].map(kindOf))).join(' ')
    }
    t.equal(await kinds(mock.readOnlyToken), 'none none denied denied')
    t.equal(await kinds('malformed'), 'denied denied denied denied')
    mock.revoke()
    t.equal(await kinds(mock.token), 'denied denied denied denied')
    mock.restore()
    t.equal((await read()).length, 1)
  })

  t.test(`${kind}: outages and limits`, async t => {
    const { mock, world, provider, zone, read } = await start(t, kind)
    mock.fail('down')
    t.equal(await kindOf(read()), 'down')
    mock.fail('limited', { seconds: 42 })
    const { kind: limited, retryMs } = await errorOf(read())
    t.strictSame([limited, retryMs], ['limited', isCloudflare ? 42_000 : undefined])
    world.edit = reply => ({ ...reply, headers: { 'retry-after': '9999999999' } })
    t.equal((await errorOf(read())).retryMs, 3_600_000)
    world.edit = reply => reply
    mock.fail('lost')
    t.equal(await kindOf(provider.add(zone, a('192.0.2.1'), [])), 'down')
    mock.fail(undefined)
    await provider.add(zone, a('192.0.2.1'), [])
    t.strictSame(mock.values(WWW), ['192.0.2.1'], 'a change whose answer was lost is made once')
    const [record] = await read()
    for (const status of [200, 403, 404]) {
      world.edit = () => ({ status, headers: {}, body: undefined })
      t.equal(await kindOf(provider.remove(zone, record)), 'down', `a gateway's page with ${status}`)
    }
    world.edit = reply => reply
    world.timeoutMs = 50
    mock.fail('silent')
    t.equal(await kindOf(read()), 'down')
  })

  t.test(`${kind}: the provider's words are one short line without the token`, async t => {
    const { mock, world, read } = await start(t, kind)
    const error = { code: 1, message: `bad\n\x1b[2J${'! '.repeat(9)}${mock.token} ${'long '.repeat(999)}` }
    world.edit = () => ({ status: 400, headers: {}, body: { error, errors: [error] } })
    const { message } = await errorOf(read())
    t.match(message, /^\w+ answered 400: bad {2}\[2J(! ){9}… long [a-z ]+…$/)
    t.equal(message.length, 200)
  })

  t.test(`${kind}: a zone of 3,000 records`, async t => {
    const { mock, provider, zone } = await start(t, kind)
    for (let index = 0; index < 3000; index++) mock.put(a('192.0.2.1', { name: `n${index}.example.com` }))
    mock.requests.length = 0
    const records = (await provider.records(zone)).filter(record => !isOwn(record))
    t.equal(records.map(line).sort().join(), mock.list().map(line).sort().join())
    t.equal(mock.requests.length, isCloudflare ? 1 : 2 * 31 + 1)
  })

  t.test(`${kind}: a listing that shifts between pages hides no record`, async t => {
    const { mock, world, provider, zone } = await start(t, kind)
    const count = isCloudflare ? 5010 : 110
    const nameAt = index => `n${10_000 + index}.example.com`
    for (let index = 0; index < count; index++) mock.put(a('192.0.2.1', { name: nameAt(index) }))
    let [shifts, shiftsMax] = [0, 1]
    world.edit = (reply, path) => {
      if (!path.includes('?page=1&') || shifts === shiftsMax) return reply
      mock.drop(nameAt(shifts), 'A')
      mock.put(a('192.0.2.1', { name: nameAt(count + shifts++) }))
      return reply
    }
    const records = (await provider.records(zone)).filter(record => !isOwn(record))
    t.equal(records.map(line).sort().join(), mock.list().map(line).sort().join())
    shiftsMax = Infinity
    t.equal(await kindOf(provider.records(zone)), 'down')
  })

  t.test(`${kind}: a strange listing is not taken for the zone`, async t => {
    const { mock, world, read } = await start(t, kind)
    mock.put(a('192.0.2.1'))
    mock.put(txt('x'))
    const edits = {
      'cut short': items => items.pop(),
      emptied: items => items.splice(0),
      'an item twice': items => items.fill(items[0]),
      'an item that is null': items => items.fill(null, 0, 1),
      'no name': items => delete items[0].name,
      'no value': items => Object.assign(items[0], { content: null, records: [{}] }),
      'a TTL that is text': items => Object.assign(items[0], { ttl: '60' }),
      'no paging': (_, body) => Object.assign(body, { meta: null, result_info: null }),
      'no list': (_, body) => Object.assign(body, { result: null, rrsets: null }),
    }
    for (const [what, edit] of Object.entries(edits)) {
      world.edit = (reply, path) => {
        if (path.includes('page=')) edit(itemsOf(reply.body), reply.body)
        return reply
      }
      t.equal(await kindOf(read()), 'down', what)
    }
    let page = 0
    world.edit = reply => {
      const [items, pagination] = [[{ id: ++page }], { next_page: page + 1 }]
      const result_info = { total_count: 1e9, total_pages: 1e9 }
      return {
        ...reply,
        body: { success: true, result: items, rrsets: items, result_info, meta: { pagination } },
      }
    }
    t.strictSame([await kindOf(read()), page], ['down', 200], 'pages without end')
  })

  t.test(`${kind}: an address leaves 100 names at once`, async t => {
    const { mock, provider, zone } = await start(t, kind)
    for (let index = 0; index < 100; index++)
      for (const value of ['192.0.2.1', '192.0.2.2']) mock.put(a(value, { name: `n${index}.example.com` }))
    const dead = (await provider.records(zone)).filter(record => record.value === '192.0.2.1')
    mock.requests.length = 0
    await inParallel(dead, record => provider.remove(zone, record), 100)
    const left = mock.list().map(record => record.value)
    t.strictSame(left, Array(100).fill('192.0.2.2'))
    t.equal(mock.requests.filter(({ method }) => method !== 'GET').length, 100)
  })
}

t.test('cloudflare: proxied records', async t => {
  const { mock, provider, zone, read } = await start(t, 'cloudflare')
  await provider.add(zone, a('192.0.2.1', { isProxied: true }), [])
  await provider.add(zone, a('192.0.2.2'), [])
  mock.requests.length = 0
  await provider.setTtl(zone, await read(), 120)
  t.equal(mock.requests.filter(({ method }) => method === 'PATCH').length, 1)
  const records = (await read()).map(({ value, ttl, isProxied }) => `${value} ${ttl} ${isProxied}`)
  t.strictSame(records.sort(), ['192.0.2.1 300 true', '192.0.2.2 120 false'])
  t.equal(await kindOf(provider.add(zone, a('10.0.0.1', { isProxied: true }), [])), 'refused')
})

t.test('cloudflare: a TXT without quotes, an id that is a path, and a domain in two accounts', async t => {
  const zones = [{ name: 'example.com', state: 'pending' }, 'example.com']
  const { mock, provider, zone } = await start(t, 'cloudflare', { zones })
  t.strictSame(await provider.zones(), [{ id: zone.id, name: 'example.com', nameServers: mock.nameServers }])
  const other = await start(t, 'cloudflare')
  other.mock.put({ ...txt('"a" b'), written: '"a" b' })
  const [record] = await other.read(CHALLENGE)
  t.equal(record.value, '"a" b')
  other.mock.requests.length = 0
  t.equal(await kindOf(other.provider.remove(other.zone, { ...record, id: '..' })), 'down')
  t.strictSame(other.mock.requests, [])
})

t.test('hetzner: a change ends with its action', async t => {
  const { mock, world, provider, zone } = await start(t, 'hetzner')
  const add = value => kindOf(provider.add(zone, a(value), []))
  await add('192.0.2.1')
  t.ok(Date.now() - mock.changes[0].at >= 20_000 / FASTER)
  mock.fail('action')
  t.equal(await add('192.0.2.2'), 'down', 'an action that fails')
  mock.fail('locked')
  mock.requests.length = 0
  t.strictSame([await add('192.0.2.2'), mock.requests.length], ['down', 5], 'a lock that stays')
  world.edit = reply => {
    mock.fail(undefined)
    return reply
  }
  t.equal(await add('192.0.2.2'), 'none', 'a lock that goes')
  mock.protect(WWW, 'A')
  t.equal(await add('192.0.2.3'), 'refused')
  t.equal(await kindOf(provider.remove(zone, a('192.0.2.1'))), 'refused')
})

t.test('hetzner: actions share their polls, and are not awaited for ever', async t => {
  const mock = await startProvider(t, 'hetzner')
  const headers = { authorization: `Bearer ${mock.token}`, 'content-type': 'application/json' }
  const call = async (method, path, body) => {
    const { status, body: bytes } = await request({
      url: mock.api + path,
      method,
      headers,
      body: JSON.stringify(body),
    })
    return { status, headers: {}, body: JSON.parse(bytes) }
  }
  // No poll begins before all changes are accepted, so that their number is the same in each run.
  const accepted = Promise.withResolvers()
  let posts = 0
  const counting = async (method, path, body) => {
    const reply = await call(method, path, body)
    if (method === 'POST' && ++posts === 60) setImmediate(accepted.resolve)
    return reply
  }
  const provider = openHetzner({
    call: counting,
    sleep: () => accepted.promise.then(() => sleep(1)),
    now: Date.now,
  })
  const [zone] = await provider.zones()
  const records = Array.from({ length: 60 }, (_, index) => a('192.0.2.1', { name: `n${index}.example.com` }))
  const kinds = await Promise.all(records.map(record => kindOf(provider.add(zone, record, []))))
  t.strictSame(kinds, Array(60).fill('down'))
  const polls = mock.requests.filter(({ path }) => path.includes('/zones/actions')).length
  t.ok(polls >= (60 * 120) / 50 && polls <= 3 * 120, `${polls} polls`)
})

function resolverOf(mock, address = '127.0.0.1') {
  const resolver = new Resolver()
  resolver.setServers([`${address}:${mock.dnsPort}`])
  return resolver
}

const ask = (mock, name, type = 'A', address = '127.0.0.1') =>
  resolverOf(mock, address)
    .resolve(name, type)
    .then(
      values => values.sort().join(' '),
      error => error.code,
    )

t.test("the mocks' name servers, as a real resolver sees them", async t => {
  const mock = await startProvider(t, 'cloudflare', { lagMs: [0, 60_000] })
  const put = (label, type, value, more = {}) =>
    mock.put({ name: `${label}.example.com`, type, value, ...more })
  put('www', 'A', '192.0.2.1', { ttl: 60 })
  put('www', 'AAAA', '2001:db8::1')
  put('*', 'A', '192.0.2.2')
  put('a.b', 'TXT', 'text')
  put('hidden', 'A', '192.0.2.3', { isProxied: true })
  put('hidden', 'A', '192.0.2.4')
  for (let index = 0; index < 20; index++) put('long', 'TXT', String(index).repeat(40))
  mock.elsewhere('shop.example.org', 'CNAME', 'www.example.com')
  const timed = await resolverOf(mock).resolve4('wWw.Example.com', { ttl: true })
  t.strictSame(timed, [{ address: '192.0.2.1', ttl: 60 }])
  for (const [name, type, expected] of [
    ['www.example.com', 'AAAA', '2001:db8::1'],
    ['www.example.com', 'TXT', 'ENODATA'],
    ['x.y.example.com', 'A', '192.0.2.2'],
    ['b.example.com', 'A', 'ENODATA'],
    ['x.b.example.com', 'A', 'ENOTFOUND'],
    ['a.b.example.com', 'TXT', 'text'],
    ['hidden.example.com', 'A', '203.0.113.200'],
    ['shop.example.org', 'A', '192.0.2.1'],
    ['shop.example.org', 'CNAME', 'www.example.com'],
    ['other.example.org', 'A', 'ENOTFOUND'],
    ['example.net', 'A', 'EREFUSED'],
    ['example.com', 'NS', mock.nameServers.join(' ')],
    [mock.nameServers[1], 'A', '127.0.0.2'],
  ])
    t.equal(await ask(mock, name, type), expected, `${type} of ${name}`)
  t.equal((await resolverOf(mock).resolveSoa('example.com')).minttl, 1800)
  t.equal((await resolverOf(mock).resolveTxt('long.example.com')).length, 20, 'a long answer, by TCP')
  t.equal(await ask(mock, 'www.example.com', 'A', '127.0.0.2'), 'ENOTFOUND', 'the second server lags')
})

t.test("the mocks' rate limits", async t => {
  for (const [open, allowed] of [
    [cloudflareApi, 1200],
    [hetznerApi, 3600],
  ]) {
    const api = open({ records: new Records([]) })
    const query = new URLSearchParams()
    const request = { method: 'GET', path: ['zones'], query, token: 'x'.repeat(64), right: 'read' }
    const began = Date.now()
    let served = 0
    while (served < 2 * allowed && api.answer(request).status === 200) served++
    t.ok(served >= allowed && served <= allowed + (Date.now() - began) / 1000, `${served} requests`)
  }
})
