import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import t, { type Test } from 'tap'
import { testCertificate } from '../../../test/lib/tls/certificates.ts'
import { type Habit, serveFiles, WELL, type Web } from '../../../test/lib/update/web.ts'
import { fetchFile, post } from './fetch.ts'

const FILES = new Map([['file', Buffer.from('content')]])

for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name]

async function serve(t: Test, habit: Habit = WELL, tls?: { cert: string; key: string }): Promise<Web> {
  const web = await serveFiles(FILES, habit, tls)
  t.teardown(() => web.close())
  return web
}

t.test('a server that is starting is asked again, ever later', async t => {
  const { url } = await serve(t, asked => {
    if (asked.count === 1) asked.response.destroy()
    else if (asked.count === 2) asked.response.writeHead(503).end()
    else if (asked.count === 3) asked.response.writeHead(429, { 'Retry-After': '30' }).end()
    else WELL(asked)
  })
  const waits: number[] = []
  t.equal(String(await fetchFile(`${url}/file`, 7, async ms => waits.push(ms))), 'content')
  t.strictSame(waits, [1000, 2000, 30_000])
  const dead = await serve(t, ({ response }) => response.writeHead(500).end())
  await t.rejects(
    fetchFile(dead.url, 7, async () => {}),
    { message: /500 \(tried 9 times\)$/ },
  )
})

t.test('final failures take one request, and show no secret', async t => {
  const { url, requests } = await serve(t)
  await t.rejects(fetchFile(`${url.replace('//', '//joe:secret@')}/none?sig=secret`, 7), {
    message: `${url}/none: The requested URL returned error: 404`,
  })
  await t.rejects(fetchFile(`${url}/file`, 6), { message: `${url}/file: is longer than 6 bytes` })
  t.equal(requests.length, 2)
})

t.test('a report stays a POST after a redirect, and https never leads to http', async t => {
  const plain = await serve(t)
  const moved: Habit = ({ response }) => response.writeHead(302, { Location: `${plain.url}/file` }).end()
  await post((await serve(t, moved)).url)
  const certificate = testCertificate('server')
  setDefaultCACertificates([...getCACertificates(), certificate.ca])
  await t.rejects(fetchFile((await serve(t, moved, certificate)).url, 7), { message: /from https to http:/ })
  t.strictSame(
    plain.requests.map(({ method }) => method),
    ['POST'],
  )
})

t.test('http_proxy is used', async t => {
  const [server, proxy] = [await serve(t), await serve(t)]
  process.env.http_proxy = proxy.url.replace('http://', '')
  await fetchFile(`${server.url}/file`, 7)
  t.strictSame([server.requests.length, proxy.requests[0]?.url], [0, `${server.url}/file`])
})
