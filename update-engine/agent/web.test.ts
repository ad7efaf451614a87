// A mirror over the network: servers that lie, stall, stumble or lead in circles.
import { once } from 'node:events'
import { createServer } from 'node:http'
import t from 'tap'
import { WebSource } from './host/web.ts'
import { readSettings } from './update-conf.ts'

const FILE = Buffer.from(Array.from({ length: 100_000 }, (_, index) => index % 251))

/** Answers as a good server does, unless `act` has done something else. */
async function serve(t, act = () => false) {
  const requests = []
  const server = createServer((request, response) => {
    requests.push(request)
    if (act(request, response, requests.length)) return
    if (request.url !== '/base/file') {
      response.writeHead(404).end()
      return
    }
    const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(request.headers.range ?? '') ?? []
    if (from === undefined) response.writeHead(200, { ETag: '"1"' }).end(FILE)
    else part(response, Number(from), Number(to))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.closeAllConnections()
    server.close()
  })
  return { url: `http://127.0.0.1:${server.address().port}`, requests }
}

function part(response, from, to, headers = {}) {
  response.writeHead(206, { ETag: '"1"', 'Content-Range': `bytes ${from}-${to}/${FILE.length}`, ...headers })
  response.end(FILE.subarray(from, to + 1))
}

function sourceOf(t, mirrors, more = '') {
  const text = `MIRROR="${mirrors.map(({ url }) => `${url}/base`).join(' ')}"\n${more}`
  const waits = []
  const signal = new AbortController().signal
  const source = new WebSource(readSettings([{ path: 'update.conf', text }]), signal, async ms =>
    waits.push(ms),
  )
  t.teardown(() => source.close())
  return { source, waits }
}

const PART = { offset: 1000, length: 5000 }
const WANTED = FILE.subarray(1000, 6000)

t.test('files and parts of them', async t => {
  const { source } = sourceOf(t, [await serve(t)])
  t.ok((await source.read('file', 200_000)).equals(FILE))
  t.equal(await source.read('none', 10), undefined)
  t.ok((await source.range('file', PART)).equals(WANTED))
  t.equal(source.fetched, FILE.length + PART.length)
  await t.rejects(source.read('file', 99_000), { message: /has more than 99000 bytes/ })
})

t.test('a server that stumbles is asked again, ever later, and then another one', async t => {
  const bad = await serve(t, (_, response) => response.writeHead(503).end())
  const good = await serve(t)
  const { source, waits } = sourceOf(t, [bad, good])
  t.ok((await source.range('file', PART)).equals(WANTED))
  t.equal(bad.requests.length, 5)
  t.equal(waits.length, 5)
  t.ok(waits[4] > 4 * waits[0], String(waits))
  const { source: alone, waits: all } = sourceOf(t, [bad])
  await t.rejects(alone.range('file', PART), { message: /answers with 503/, hint: /given up after 20/ })
  t.equal(all.length, 19)
  t.ok(Math.max(...all) <= 75_000)
})

t.test('a connection that breaks within an answer', async t => {
  const mirror = await serve(t, (_, response, count) => {
    if (count > 2) return false
    response.writeHead(206, { 'Content-Range': `bytes 1000-5999/${FILE.length}`, 'Content-Length': 5000 })
    response.write(FILE.subarray(1000, 2000), () => response.destroy())
    return true
  })
  const { source } = sourceOf(t, [mirror])
  t.ok((await source.range('file', PART)).equals(WANTED))
  t.equal(mirror.requests.length, 3)
})

t.test('servers that give something else than was asked for', async t => {
  const wrongPart = await serve(t, (_, response, count) => {
    if (count < 3) part(response, 0, 4999)
    return count < 3
  })
  t.ok((await sourceOf(t, [wrongPart]).source.range('file', PART)).equals(WANTED), 'asked again')
  const whole = await serve(t, (_, response) => response.writeHead(200).end(FILE))
  await t.rejects(sourceOf(t, [whole]).source.range('file', PART), { codeName: 'noRanges', hint: /nginx/ })
  let tag = '"1"'
  const replaced = await serve(t, (request, response) => {
    if (request.headers['if-range'] === tag || request.headers['if-range'] === undefined) return false
    response.writeHead(200, { ETag: tag }).end(FILE.subarray(0, 5000))
    return true
  })
  const { source } = sourceOf(t, [replaced])
  await source.range('file', PART)
  tag = '"2"'
  await t.rejects(source.range('file', PART), { message: /was replaced while it was being read/ })
  const short = await serve(t, (request, response) => {
    const [, start, end] = /(\d+)-(\d+)/.exec(request.headers.range).map(Number)
    const bytes = FILE.subarray(0, 1500).subarray(start, end + 1)
    const headers = { 'Content-Range': `bytes ${start}-${start + bytes.length - 1}/1500` }
    response.writeHead(206, headers).end(bytes)
    return true
  })
  await t.rejects(sourceOf(t, [short]).source.range('file', { offset: 1000, length: 1000 }), {
    message: /ends before byte 2000/,
    hint: /copy it there again/,
  })
  const forbidden = await serve(t, (_, response) => response.writeHead(403).end())
  await t.rejects(sourceOf(t, [forbidden]).source.range('file', PART), {
    message: /403/,
    hint: /DOWNLOAD_USER/,
  })
})

t.test('redirects', async t => {
  const target = await serve(t)
  const redirect = to => serve(t, (_, response) => response.writeHead(302, { Location: to }).end())
  const login = 'DOWNLOAD_USER=joe\nDOWNLOAD_PASSWORD=secret\n'
  const first = await redirect(`${target.url}/base/file`)
  t.ok((await sourceOf(t, [first], login).source.range('file', PART)).equals(WANTED))
  t.equal(first.requests[0].headers.authorization, `Basic ${Buffer.from('joe:secret').toString('base64')}`)
  t.equal(target.requests[0].headers.authorization, undefined, 'a password is not passed on')
  for (const to of ['file:///etc/shadow', 'ftp://example.org/x', 'http://'])
    await t.rejects(sourceOf(t, [await redirect(to)]).source.range('file', PART), {
      message: /is not followed/,
    })
  await t.rejects(sourceOf(t, [await redirect('/base/file')]).source.range('file', PART), {
    message: /more than 5 redirects/,
  })
})

t.test('rate', async t => {
  const { source, waits } = sourceOf(t, [await serve(t)], 'DOWNLOAD_RATE=10k')
  await source.range('file', PART)
  t.same(waits, [])
  await source.range('file', PART)
  t.ok(waits[0] > 400 && waits[0] <= 500, `${waits} ms for 5000 bytes at 10000 a second`)
})

t.test('settings', async t => {
  const read = (...texts) => readSettings(texts.map((text, index) => ({ path: `/${index}.conf`, text })))
  t.match(read('GROUP=beta\n', 'GROUP=stable\nMIRROR=https://a/x/\n'), {
    group: 'beta',
    mirrors: ['https://a/x'],
  })
  t.match(read("MIRROR='https://a http://b'\r\nexport DOWNLOAD_MAX=5M\nDOWNLOAD_RATE=10ki\n"), {
    group: 'stable',
    mirrors: ['https://a', 'http://b'],
    downloadMax: 5_000_000,
    rate: 10_240,
  })
  t.throws(() => read('DOWNLOAD_RATE=fast'), {
    message: "/0.conf: DOWNLOAD_RATE must be a number of bytes, as 500000 or 500k, not 'fast'",
  })
  t.throws(() => read('', 'MIRROR=ftp://x'), { message: /^\/1.conf: MIRROR must be an address/ })
  t.match(read('SERVER=disabled'), { isDisabled: true, server: undefined })
  t.match(read(''), { isDisabled: false, server: undefined, appId: /0f6b6c1e/ })
  t.match(read('SERVER=https://a:8000'), { server: 'https://a:8000/v1/update/' })
  t.match(read('SERVER=https://a/v1/update/secret\nAPPID={x}'), {
    server: 'https://a/v1/update/secret',
    appId: '{x}',
  })
  t.throws(() => read('SERVER=none'), {
    message: /SERVER must be the address of an update server, or "disabled"/,
  })
  t.throws(() => read('GROUP=../x'), { message: /GROUP must be the name of a channel/ })
})
