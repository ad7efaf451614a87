import t, { type Test } from 'tap'
import { testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { type Habit, serveFiles, type Web } from '../../../../test/lib/update/web.ts'
import { withoutSecrets } from '../download.ts'
import { proxiesOf } from '../proxy.ts'
import { ClientAgent, request } from './client.ts'
import { type DownloadOptions, openDownload } from './download.ts'

const certificate = testCertificate('server')
const OK: Habit = ({ response }) => response.end('ok')
const moved =
  (status: number, to: string): Habit =>
  ({ response }) =>
    response.writeHead(status, { Location: to }).end()

async function serve(t: Test, habit: Habit, isSecure = false): Promise<Web> {
  const web = await serveFiles(new Map(), habit, isSecure ? certificate : undefined)
  t.teardown(() => web.close())
  return web
}

async function get(url: string, options: Partial<DownloadOptions> = {}): Promise<string> {
  const download = await openDownload(url, {
    silenceMs: 60_000,
    connection: { ca: certificate.ca },
    ...options,
  })
  return (await download.read(1000)).toString()
}

t.test('http may lead to https, and https never to http', async t => {
  const [plain, secure] = [await serve(t, OK), await serve(t, OK, true)]
  for (const status of [301, 302, 303, 307, 308]) {
    t.equal(await get((await serve(t, moved(status, secure.url))).url), 'ok')
    const down = await serve(t, moved(status, `${plain.url}/file?signature=secret`), true)
    await t.rejects(get(down.url), {
      message: `is redirected from https to ${plain.url}/file; that is not followed`,
    })
  }
  t.equal(plain.requests.length, 0)
})

t.test('credentials stay with their origin, other headers travel', async t => {
  const other = await serve(t, OK)
  const home = await serve(t, asked => moved(302, asked.count === 1 ? `${home.url}/next` : other.url)(asked))
  await get(home.url.replace('//', '//joe:a%40b%@'), {
    credentials: { 'X-Token': 't' },
    headers: { Range: 'bytes=0-1' },
  })
  const seen = [...home.requests, ...other.requests].map(({ headers }) => [
    headers.authorization,
    headers['x-token'],
    headers.range,
  ])
  const own = [`Basic ${btoa('joe:a@b%')}`, 't', 'bytes=0-1']
  t.strictSame(seen, [own, own, [undefined, undefined, 'bytes=0-1']])
})

t.test('every request has a User-Agent, and only one', async t => {
  const { url, requests } = await serve(t, OK)
  await get(url)
  await request({ url, method: 'POST', body: 'x' })
  await request({ url, headers: { 'user-agent': 'own' } })
  t.strictSame(
    requests.map(({ headersDistinct }) => headersDistinct['user-agent']),
    [['orlop'], ['orlop'], ['own']],
  )
})

t.test('a kept connection that the server drops is not a failure', async t => {
  const { url, requests } = await serve(t, asked =>
    asked.count === 2 ? asked.response.destroy() : OK(asked),
  )
  const agent = new ClientAgent()
  t.teardown(() => agent.close())
  for (let count = 0; count < 2; count++) t.equal(await get(url, { agentFor: to => agent.of(to) }), 'ok')
  t.equal(requests.length, 3)
})

t.test('an abort ends an answer that is complete but unread', async t => {
  const [agent, stop] = [new ClientAgent(), new AbortController()]
  t.teardown(() => agent.close())
  const options = { silenceMs: 60_000, agentFor: (to: URL) => agent.of(to), signal: stop.signal }
  const download = await openDownload((await serve(t, OK)).url, options)
  stop.abort()
  await t.rejects(download.read(10), { name: 'AbortError' })
})

t.test('a trickle is cut off', async t => {
  const { url } = await serve(t, ({ response }) => {
    const timer = setInterval(() => response.write('x'), 5)
    response.on('close', () => clearInterval(timer))
  })
  await t.rejects(get(url, { silenceMs: 200, bytesPerSecondMin: 10_000 }), { message: /^the server sen/ })
})

t.test('URLs in messages', async t => {
  t.equal(withoutSecrets('https://joe:p@ss@host/a@b?sig=1#c'), 'https://host/a@b')
  t.equal(withoutSecrets('//joe:pass@[\n'), '//[ ')
})

t.test('proxies as curl reads them', async t => {
  t.strictSame(
    proxiesOf({ HTTP_PROXY: 'http://ignored', https_proxy: 'a:3128', HTTPS_PROXY: 'b', no_proxy: 'c,d' }),
    {
      HTTPS_PROXY: 'http://a:3128/',
      NO_PROXY: 'c,d',
    },
  )
  t.strictSame(proxiesOf({ ALL_PROXY: 'a', http_proxy: 'b' }), {
    HTTP_PROXY: 'http://b/',
    HTTPS_PROXY: 'http://a/',
  })
  t.throws(() => proxiesOf({ all_proxy: 'socks5://joe:secret@a' }), {
    message: 'all_proxy names a socks5 proxy, which is not supported',
  })
})
