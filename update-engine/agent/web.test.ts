// A mirror over the network: servers that lie, stall, stumble or lead in circles.
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { testCertificate } from '../../test/lib/tls/certificates.ts'
import { serveFiles, WELL } from '../../test/lib/update/web.ts'
import { ReadAhead } from './host/ahead.ts'
import { WebSource } from './host/web.ts'
import { cutRange, fromEach } from './source.ts'
import { readSettings } from './update-conf.ts'

const FILE = Buffer.alloc(100_000, Buffer.from(Array.from({ length: 251 }, (_, index) => index)))
const LARGE = Buffer.alloc(8 << 20, FILE)
const FILES = new Map([
  ['base/file', FILE],
  ['base/large', LARGE],
])
const PART = { offset: 1000, length: 5000 }
const WANTED = FILE.subarray(1000, 6000)
const GZIP = { 'Content-Encoding': 'gzip' }
const OPTIONAL = { isOptional: true }

const status =
  (code, headers = {}) =>
  ({ response }) =>
    response.writeHead(code, headers).end()
const whole = ({ response, file }) => response.writeHead(200).end(file)
const until = (last, habit) => asked => (asked.count <= last ? habit : WELL)(asked)
const lineOf = promise => promise.then(() => 'no failure', describeFailure)

async function serve(t, habit = WELL, tls = undefined) {
  const web = await serveFiles(FILES, habit, tls)
  t.teardown(() => web.close())
  return web
}

function sourceOf(t, mirrors, more = '', options = {}) {
  const text = `MIRROR="${mirrors.map(({ url }) => `${url}/base`).join(' ')}"\n${more}`
  const [waits, lines] = [[], []]
  const stop = new AbortController()
  const source = new WebSource(
    readSettings([{ path: 'update.conf', text }]),
    stop.signal,
    async ms => waits.push(ms),
    {
      warn: line => lines.push(line),
      environment: {},
      ...options,
    },
  )
  t.teardown(() => source.close())
  return { source, waits, lines, stop }
}

/** Reads ranges as an update does, four at a time, and returns whether all are right. */
async function readsAhead(source, ranges) {
  const parts = new ReadAhead(source, 'large', ranges)
  for (let part = parts.first; part !== undefined; parts.drop(), part = parts.first)
    if (!(await part.bytes).equals(LARGE.subarray(part.offset, part.offset + part.length))) return false
  return true
}

t.test('files and parts of them', async t => {
  const { source } = sourceOf(t, [await serve(t)])
  t.ok((await source.read('file', 200_000)).equals(FILE))
  t.equal(await source.read('none', 10), undefined)
  t.ok((await source.range('file', PART)).equals(WANTED))
  t.equal(source.fetched, FILE.length + PART.length)
  await t.rejects(source.read('file', 99_000), { message: /has more than 99000 bytes/ })
  await t.rejects(source.range('none', PART), { message: /base\/none is missing$/ })
})

t.test('403 and a web page mean "none" only for an optional file', async t => {
  const { source } = sourceOf(t, [await serve(t, status(403))])
  t.equal(await source.read('file', 10, OPTIONAL), undefined)
  await t.rejects(source.read('file', 10), { message: /403/, hint: /DOWNLOAD_USER/ })
  await t.rejects(source.range('file', PART), { message: /403/, hint: /DOWNLOAD_USER/ })
  const locked = sourceOf(t, [await serve(t, status(401))]).source
  await t.rejects(locked.read('file', 10, OPTIONAL), { message: /401/, hint: /DOWNLOAD_USER/ })
  const page = sourceOf(t, [await serve(t, ({ response }) => response.end('\n<html>Welcome</html>'))]).source
  t.equal(await page.read('file', 10, OPTIONAL), undefined)
  await t.rejects(page.read('file', 10), { message: /answers with a web page/ })
  await t.rejects(page.range('file', PART), { message: /answers with a web page/ })
})

t.test('a server that stumbles gives way to the next at once, and alone is asked ever later', async t => {
  const bad = await serve(t, status(503))
  const { source, waits, lines } = sourceOf(t, [bad, await serve(t)])
  for (let count = 0; count < 3; count++) t.ok((await source.range('file', PART)).equals(WANTED))
  t.equal(bad.requests.length, 1)
  t.strictSame(waits, [])
  t.strictSame(lines, [`another mirror is used: ${bad.url}/base/file answers with 503`])
  const { source: alone, waits: all } = sourceOf(t, [bad])
  await t.rejects(alone.range('file', PART), { message: /answers with 503/, hint: /gave up after 20/ })
  t.equal(all.length, 19)
  t.ok(all[4] > 4 * all[0] && Math.max(...all) <= 75_000, String(all))
  await t.rejects(
    fromEach(alone, mirror => mirror.read('file', 10)),
    { hint: /gave up after 5 / },
    'a check',
  )
})

t.test('when all fail, one line names the answer of each, without secrets', async t => {
  const store = await serve(t, status(400))
  const signed = await serve(t, status(302, { Location: `${store.url}/x?X-Amz-Signature=secret` }))
  const unsigned = await serve(t, WELL, testCertificate('mirror', { isUnsigned: true }))
  const dead = await serve(t, status(521))
  const { source } = sourceOf(t, [signed, unsigned, { url: dead.url.replace('//', '//joe:secret@') }])
  const line = await lineOf(source.range('file', PART))
  const answers = [
    `${signed.url}/base/file answers with 400 from ${store.url}`,
    `${unsigned.url}/base/file: its certificate is rejected: self-signed certificate`,
    `${dead.url}/base/file answers with 521`,
  ]
  t.ok(line.startsWith(`all 3 mirrors fail: ${answers.join('; ')}; `), line)
  t.notMatch(line, /secret|\n/)
  t.equal(signed.requests.length, 1, 'a final answer is not asked for again')
})

t.test('Retry-After is honoured within bounds, and parallel ranges do not use up the attempts', async t => {
  const waitsFor = async headers => {
    const { source, waits } = sourceOf(t, [await serve(t, until(1, status(429, headers)))])
    await source.range('file', PART)
    return waits
  }
  const isNear = ([wait, ...more], ms) => more.length === 0 && wait > ms / 2 && wait < ms + 1300
  t.ok(isNear(await waitsFor({ 'Retry-After': '60' }), 60_000))
  t.ok(isNear(await waitsFor({ 'Retry-After': '86400' }), 300_000))
  const dates = { Date: 'Mon, 01 Jan 2001 00:00:00 GMT', 'Retry-After': 'Mon, 01 Jan 2001 00:02:00 GMT' }
  t.ok(isNear(await waitsFor(dates), 120_000), 'by the clock of the server')
  const never = sourceOf(t, [await serve(t, status(429, { 'Retry-After': '86400' }))])
  await t.rejects(never.source.range('file', PART), { message: /429/ })
  t.equal(never.waits.length, 3)
  const busy = sourceOf(t, [await serve(t, until(40, status(429)))]).source
  t.ok(await readsAhead(busy, cutRange(4000, 1000)), 'ten rounds of four requests')
})

t.test('a mirror that hangs costs one wait', async t => {
  const silent = await serve(t, () => {})
  const good = await serve(t)
  const { source, lines } = sourceOf(t, [silent, good], '', { graceMs: 1 })
  for (let count = 0; count < 2; count++)
    t.strictSame(await fromEach(source, mirror => mirror.read('none', 10)), [undefined])
  t.equal(await source.read('none', 10, OPTIONAL), undefined)
  t.ok((await source.range('file', PART)).equals(WANTED))
  t.ok(silent.requests.length <= 1)
  t.match(lines.join('\n'), /^another mirror is used: \S+ no answer within 0.001 s of another mirror's$/)
  const alone = sourceOf(t, [silent], '', { silenceMs: 10 }).source
  await t.rejects(alone.range('file', PART), { message: /sent nothing for 0.01 s/, hint: /after 5 attempts/ })
})

t.test('a stop ends the attempts', async t => {
  const { source, waits, stop } = sourceOf(t, [await serve(t, () => stop.abort())])
  await t.rejects(source.range('file', PART), { codeName: 'transfer', message: /was cancelled/ })
  t.strictSame(waits, [])
})

t.test('a connection that breaks within an answer', async t => {
  const breaks = ({ response }) => {
    response.writeHead(206, { 'Content-Range': `bytes 1000-5999/${FILE.length}`, 'Content-Length': 5000 })
    response.write(FILE.subarray(1000, 2000), () => response.destroy())
  }
  const mirror = await serve(t, until(2, breaks))
  t.ok((await sourceOf(t, [mirror]).source.range('file', PART)).equals(WANTED))
  t.equal(mirror.requests.length, 3)
})

t.test('servers that give something else than was asked for', async t => {
  const other = ({ response }) =>
    response.writeHead(206, { 'Content-Range': `bytes 0-4999/${FILE.length}` }).end(FILE.subarray(0, 5000))
  t.ok((await sourceOf(t, [await serve(t, until(2, other))]).source.range('file', PART)).equals(WANTED))
  const short = FILE.subarray(0, 1500)
  for (const habit of [({ give }) => give(short), ({ response }) => response.end(short)])
    await t.rejects(
      sourceOf(t, [await serve(t, habit)]).source.range('file', { offset: 1000, length: 1000 }),
      {
        message: /ends before byte 2000/,
        hint: /copy it there again/,
      },
    )
})

t.test('200 for a range', async t => {
  const ranges = cutRange(LARGE.length, 128 << 10).filter((_, index) => index % 2 === 1)
  const far = [0, 3, 7].map(index => ({ offset: index << 20, length: 4096 }))
  await t.test('costs the file once', async t => {
    const mirror = await serve(t, whole)
    const { source } = sourceOf(t, [mirror])
    t.ok(await readsAhead(source, ranges))
    t.strictSame([mirror.requests.length, source.fetched], [1, LARGE.length])
  })
  await t.test('also when it begins amid parallel requests', async t => {
    const { source } = sourceOf(t, [await serve(t, asked => (asked.count > 6 ? whole : WELL)(asked))])
    t.ok(await readsAhead(source, ranges))
    t.ok(source.fetched < 1.2 * LARGE.length, `${source.fetched} bytes`)
  })
  await t.test('is left when a cold cache has become warm', async t => {
    const { source, lines } = sourceOf(t, [await serve(t, until(1, whole))])
    t.ok(await readsAhead(source, far))
    t.ok(source.fetched < 1 << 20, `${source.fetched} bytes`)
    t.strictSame(lines, [])
  })
  await t.test('is named in the journal, and keeps to DOWNLOAD_RATE and DOWNLOAD_MAX', async t => {
    const mirror = await serve(t, whole)
    const { source, lines, waits } = sourceOf(t, [mirror], 'DOWNLOAD_RATE=10k')
    t.ok(await readsAhead(source, far))
    t.strictSame(lines, [
      `${mirror.url}/base/large is downloaded in full, since the server ignores range requests`,
    ])
    t.ok(waits.reduce((sum, ms) => sum + ms) > 600_000)
    const limited = sourceOf(t, [mirror], 'DOWNLOAD_MAX=1M').source
    await t.rejects(readsAhead(limited, far), {
      codeName: 'noRanges',
      message: /DOWNLOAD_MAX/,
      hint: /nginx/,
    })
    t.ok(limited.fetched < 1e6)
  })
  await t.test('is not begun again and again', async t => {
    const mirror = await serve(t, whole)
    const backwards = cutRange(50_000, 1000).reverse()
    await t.rejects(readsAhead(sourceOf(t, [mirror]).source, backwards), {
      message: /was restarted 10 times/,
    })
  })
})

t.test('gzip is not asked for, and is unpacked within bounds', async t => {
  const sending = async bytes => {
    const mirror = await serve(t, ({ response }) => response.writeHead(200, GZIP).end(bytes))
    return { mirror, ...sourceOf(t, [mirror]) }
  }
  const { source, mirror } = await sending(gzipSync(FILE))
  t.ok((await source.read('file', FILE.length)).equals(FILE))
  t.equal(mirror.requests[0].headers['accept-encoding'], 'identity')
  await t.rejects(source.read('file', 5000), { message: /has more than 5000 bytes/ })
  const nothing = gzipSync('')
  for (const bytes of [FILE, Buffer.alloc(nothing.length * 100_000, nothing)])
    await t.rejects((await sending(bytes)).source.read('file', 10), { message: /has invalid gzip encoding/ })
  const stored = sourceOf(t, [await serve(t, ({ give, file }) => give(gzipSync(file), GZIP))]).source
  t.ok((await stored.range('file', { offset: 0, length: 10 })).equals(FILE.subarray(0, 10)))
  const late = { offset: 4 << 20, length: 10 }
  t.ok(await readsAhead(stored, [late]), 'beyond the end of the packed file')
})

t.test('redirects', async t => {
  const target = await serve(t)
  const redirect = to => serve(t, status(302, { Location: to }))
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
    message: /is redirected more than 5 times/,
  })
})

t.test('proxies', async t => {
  const [mirror, proxy] = [await serve(t, status(500)), await serve(t)]
  const by = HTTP_PROXY => sourceOf(t, [mirror], '', { environment: { HTTP_PROXY } })
  t.ok((await by(proxy.url).source.range('file', PART)).equals(WANTED))
  t.equal(proxy.requests[0].url, `${mirror.url}/base/file`)
  t.strictSame(by('127.0.0.1:3128').lines, ['HTTP_PROXY is ignored: it must begin with http:// or https://'])
  t.throws(() => by('http://joe:secret@['), {
    codeName: 'transfer',
    message: 'HTTP_PROXY or HTTPS_PROXY is an invalid URL',
  })
})

t.test('rate', async t => {
  const { source, waits } = sourceOf(t, [await serve(t)], 'DOWNLOAD_RATE=100')
  await source.range('file', PART)
  t.strictSame(waits, [])
  await source.range('file', PART)
  t.ok(waits[0] > 40_000 && waits[0] <= 50_000, `${waits} ms for 5000 bytes at 100 a second`)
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
