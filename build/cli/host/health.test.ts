import { once } from 'node:events'
import { createServer } from 'node:http'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { Ssh } from '../../vm/machine/host/ssh.ts'
import { askHealth } from './health.ts'

const HEALTHY = 'member 1 is healthy: got healthy result from http://172.17.8.101:2379\ncluster is healthy\n'
const HOUR_MS = 3_600_000
const { signal } = new AbortController()
const PATIENT = { timeoutMs: HOUR_MS, signal }
/** `RELAY` stands in for `ssh -W`. It names the address that was asked for in a header. */
const RELAY = `
const socket = require('node:net').connect(process.argv[1], '127.0.0.1')
process.stdin.once('data', head => socket.write(String(head).replace('\\r\\n', '\\r\\nvia: ' + process.argv[2] + '\\r\\n')))
socket.on('close', () => process.stdin.destroy()).pipe(process.stdout)`

/** A guest whose network is one server, and whose etcdctl prints `HEALTHY`. */
async function guest(t, answer) {
  const server = createServer((request, response) => answer(request.headers.via + request.url, response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const commands = []
  const command = (_, words) => {
    if (words[0] === '-W')
      return { file: process.execPath, args: ['-e', RELAY, `${server.address().port}`, words[1]], env: {} }
    commands.push(words.at(-1))
    return { file: '/usr/bin/printf', args: [HEALTHY], env: {} }
  }
  return { ssh: new Ssh(t.testdir(), { command }, { user: 'core', port: 1 }), commands }
}

const list = (...urls) =>
  JSON.stringify({
    members: urls.map((url, at) => ({ id: `${at + 1}`, name: 'm', peerURLs: [], clientURLs: [url] })),
  })

t.test('the host asks every member until all are healthy, and the guest runs nothing', async t => {
  const second = ['false', 'true']
  const { ssh, commands } = await guest(t, (asked, response) => {
    if (asked === '127.0.0.1:2379/v2/members') response.end(list('http://172.17.8.101:2379', 'http://two'))
    else if (asked === '172.17.8.101:2379/health') response.end('{"health":"true"}')
    else if (asked === 'two:80/health') response.end(`{"health":"${second.shift()}"}`)
    else response.destroy()
  })
  const [first, last] = HEALTHY.split(/(?<=\n)/)
  t.equal(
    await askHealth(ssh, 2, PATIENT),
    `${first}member 2 is healthy: got healthy result from http://two\n${last}`,
  )
  t.strictSame(second, [], 'the unhealthy answer was not taken')
  t.strictSame(commands, [])
})

for (const [name, answer] of Object.entries({
  'hangs up': response => response.destroy(),
  'speaks no HTTP': response => response.socket.end('\x15\x03\x01\x00\x02\x02\x16'),
  'stops in the body': response => response.write('{', () => response.destroy()),
  'answers too much': response => response.end(list() + ' '.repeat(2 << 20)),
  'publishes https': response => response.end(list('https://172.17.8.101:2379')),
})) {
  t.test(`etcdctl in the guest decides where the local etcd ${name}`, async t => {
    const { ssh, commands } = await guest(t, (_, response) => answer(response))
    t.equal(await askHealth(ssh, 1, PATIENT), HEALTHY)
    t.match(commands.join('\n'), /^[^\n]*is-system-running --wait\netcdctl cluster-health$/)
  })
}

t.test('an interruption ends a question of the host, and the answer before it is kept', async t => {
  const stop = new AbortController()
  let rounds = 0
  const { ssh } = await guest(t, (asked, response) => {
    if (asked.endsWith('/members')) response.end(list('http://one'))
    else if (++rounds === 1) response.end('{"health":"false"}')
    else stop.abort()
  })
  t.equal(
    await askHealth(ssh, 1, { timeoutMs: HOUR_MS, signal: stop.signal }),
    'member 1 is unhealthy: got unhealthy result from http://one\ncluster is unavailable\n',
  )
})

t.test('a guest that is still starting is spared etcdctl', async t => {
  let rounds = 0
  const { ssh } = await guest(t, (asked, response) => {
    if (!asked.endsWith('/members')) response.end('{"health":"true"}')
    else if (++rounds < 3) response.destroy()
    else response.end(list('http://172.17.8.101:2379'))
  })
  const signals = []
  const exec = (_, { signal }) => once(signals[signals.push(signal) - 1], 'abort')
  t.equal(await askHealth({ exec, connect: address => ssh.connect(address) }, 1, PATIENT), HEALTHY)
  t.strictSame(
    signals.map(({ aborted }) => aborted),
    [true],
    'one wait, which ends with the question',
  )
})

t.test('a slow guest is asked once', async t => {
  const bounds = []
  const exec = async (command, { timeoutMs }) => {
    if (command.startsWith('etcdctl')) bounds.push(timeoutMs)
    return { stdout: HEALTHY, stderr: '', code: 0 }
  }
  // The echo of a request is not an answer.
  t.equal(await askHealth({ exec, connect: () => new PassThrough() }, 1, PATIENT), HEALTHY)
  t.equal(bounds.length, 1)
  t.ok(bounds[0] > HOUR_MS / 2, 'the question has the time that is left')
})

t.test('an interruption ends etcdctl, and the answer before it is kept', async t => {
  const stop = new AbortController()
  const scripts = ['echo running', 'echo cluster is degraded; exit 5', 'exec sleep 3600']
  const command = (_, words) => {
    if (words[0] === '-W') return { file: '/bin/false', args: [], env: {} }
    if (scripts.length === 1) setImmediate(() => stop.abort())
    return { file: '/bin/sh', args: ['-c', scripts.shift()], env: {} }
  }
  const ssh = new Ssh(t.testdir(), { command }, { user: 'core', port: 1 })
  t.equal(await askHealth(ssh, 1, { timeoutMs: HOUR_MS, signal: stop.signal }), 'cluster is degraded\n')
  t.strictSame(scripts, [])
})
