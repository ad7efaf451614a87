import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { type Answered, serveFolder } from './serve.ts'

const folder = await mkdtemp(join(tmpdir(), 'orlop serve '))
t.teardown(() => rm(folder, { recursive: true, force: true }))
await mkdir(join(folder, 'release/amd64/1.0.0'), { recursive: true })
const file = join(folder, 'release/amd64/1.0.0/root.img')
await writeFile(file, 'abcdefghij')
await writeFile(join(folder, '.hidden'), 'x')

const answers: Answered[] = []
const server = await serveFolder(folder, { onAnswer: one => answers.push(one) })
/** The server may report a response after the client has received it. */
const answered = async (count: number) => {
  while (answers.length < count) await new Promise(resolve => setImmediate(resolve))
}
t.teardown(() => server.close())
const url = `${server.url}release/amd64/1.0.0/root.img`

t.test('whole files and their heads', async t => {
  const whole = await fetch(url)
  t.equal(whole.status, 200)
  t.match(whole.headers.get('etag'), /^"[^"]+"$/, 'a strong tag')
  t.equal(whole.headers.get('accept-ranges'), 'bytes')
  t.match(whole.headers.get('cache-control'), /immutable/)
  t.equal(await whole.text(), 'abcdefghij')
  const head = await fetch(url, { method: 'HEAD' })
  t.equal(head.status, 200)
  t.equal(head.headers.get('content-length'), '10')
  t.equal(head.headers.get('etag'), whole.headers.get('etag'))
  await answered(2)
  t.strictSame(
    answers.map(({ method, status, bytes }) => [method, status, bytes]),
    [
      ['GET', 200, 10],
      ['HEAD', 200, 0],
    ],
  )
})

t.test('ranges, also under a condition', async t => {
  const part = await fetch(url, { headers: { Range: 'bytes=2-4' } })
  t.equal(part.status, 206)
  t.equal(part.headers.get('content-range'), 'bytes 2-4/10')
  t.equal(await part.text(), 'cde')
  const etag = part.headers.get('etag')!
  const same = await fetch(url, { headers: { Range: 'bytes=2-4', 'If-Range': etag } })
  t.equal(same.status, 206)
  const beyond = await fetch(url, { headers: { Range: 'bytes=10-' } })
  t.equal(beyond.status, 416)
  t.equal(beyond.headers.get('content-range'), 'bytes */10')
  t.equal((await fetch(url, { headers: { 'If-None-Match': etag } })).status, 304)
  await writeFile(`${file}.new`, 'ABCDEFGHIJ')
  await rename(`${file}.new`, file)
  const other = await fetch(url, { headers: { Range: 'bytes=2-4', 'If-Range': etag } })
  t.equal(other.status, 200, 'a file that was replaced is sent whole')
  t.equal(await other.text(), 'ABCDEFGHIJ')
})

t.test('what is not there, and what is nobody else’s business', async t => {
  for (const path of [
    'nothing',
    'release',
    'release/',
    '.hidden',
    '%2e%2e/etc/passwd',
    'release/amd64/1.0.0/root.img/x',
  ])
    t.equal((await fetch(server.url + path)).status, 404, path)
  t.equal((await fetch(url, { method: 'PUT', body: 'x' })).status, 405)
})

t.test('a server that misbehaves, for trying clients', async t => {
  const bad = await serveFolder(folder, {
    intercept(request, response) {
      if (request.header('range') === undefined) return false
      response.end(500, '')
      return true
    },
  })
  t.equal((await fetch(`${bad.url}release/amd64/1.0.0/root.img`)).status, 200)
  const refused = await fetch(`${bad.url}release/amd64/1.0.0/root.img`, { headers: { Range: 'bytes=0-1' } })
  t.equal(refused.status, 500)
  await bad.close()
})

t.test('the default address is loopback', async t => {
  t.equal(new URL(server.url).hostname, '127.0.0.1')
})
