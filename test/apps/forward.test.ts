// `fleetctl port-forward` with the real ssh and sshd: through a roll-out, a restart of its machine, and its own end.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { readdir, readFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { pairsIn, waysTo, whyRefused } from '../../daemons/fleetctl/apps/forward.ts'
import { patience } from '../lib/pace.ts'
import { app, instance, web } from './commands-script.ts'
import { Logins } from './lib/sshd.ts'

t.setTimeout(patience(120_000))

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')
const logins = await Logins.open(t)

/** An instance answers after the client has ended its half, with its name and all that it got. */
async function serve(t: Test, name: string, address: string, port = 0) {
  const server = createServer({ allowHalfOpen: true }, socket => {
    const chunks = [Buffer.from(name)]
    socket.on('data', chunk => chunks.push(chunk as never)).on('error', () => {})
    socket.on('end', () => socket.end(Buffer.concat(chunks)))
  })
  await once(server.listen(port, address), 'listening')
  t.teardown(() => void server.close())
  return { server, port: (server.address() as AddressInfo).port }
}

function ask(port: number, bytes: Buffer | string = '', host = '127.0.0.1'): Promise<Buffer> {
  return buffer(connect({ host, port }).end(bytes))
}

function start(t: Test, ...ports: string[]) {
  const words = [MAIN, 'port-forward', `--ssh-port=${logins.port}`, 'shop', 'web', ...ports]
  const child = spawn(process.execPath, words, { env: logins.env })
  t.teardown(() => void child.kill())
  const events = new EventEmitter()
  let said = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', text => {
      said += text
      events.emit('said')
    })
  const ended = once(child, 'close').then(([status]) => `${status} ${said}`)
  const until = async (pattern: RegExp): Promise<RegExpExecArray> => {
    while (!pattern.test(said))
      await Promise.race([once(events, 'said'), ended.then(text => Promise.reject(new Error(text)))])
    return pattern.exec(said)!
  }
  return { child, ended, until, ready: async () => Number((await until(/127.0.0.1:(\d+) .*\n/))[1]) }
}

/** An ssh that nobody has waited for stays as a zombie, which has no command line. */
async function untilNoSsh(): Promise<void> {
  for (const pid of (await readFile(`${logins.folder}/clients`, 'utf8')).trim().split('\n'))
    while ((await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).includes(logins.folder))
      await pause(20)
}

t.test('a forward follows a roll-out, and outlasts its machine', async t => {
  const old = await serve(t, 'old', '127.0.0.11')
  const forward = start(t, `0:${old.port}`)
  const port = await forward.ready()
  const large = randomBytes(4 << 20)
  t.ok(
    (await ask(port, large)).subarray(3).equals(large),
    'all bytes pass, and the answer comes after a half close',
  )
  await t.rejects(ask(port, '', '127.0.0.2'), { code: 'ECONNREFUSED' }, 'it listens on 127.0.0.1 only')

  old.server.close()
  await ask(port).catch(() => {})
  await forward.until(/web refuses the connection; check the port/)
  await serve(t, 'new', '127.0.0.112', old.port)
  await logins.resolveTo('127.0.0.112')
  t.equal(`${await ask(port)}`, 'new')

  await logins.start(2)
  await logins.stop(1)
  await forward.until(/connection to core-01 is lost.*\nforwarding again, through 127.0.0.2\n/)
  t.equal(`${await ask(port)}`, 'new', 'through another machine')

  await logins.stop(2)
  await forward.until(/connection to 127.0.0.2 is lost/)
  await t.rejects(ask(port), 'a client does not hang while no machine is there')
  await logins.start(1)
  await forward.until(/forwarding again, through core-01\n/)
  t.equal(`${await ask(port)}`, 'new', 'through the one that is back')

  forward.child.kill('SIGTERM')
  t.match(await forward.ended, /^143 Forwarding 127.0.0.1:\d+ to port \d+ of web\n/)
  await untilNoSsh()
  t.strictSame(await readdir(logins.env.TMPDIR!), [])
})

t.test('ssh ends even if fleetctl is killed with a connection open', async t => {
  const { server, port } = await serve(t, 'new', '127.0.0.112')
  const forward = start(t, `:${port}`)
  const socket = connect(await forward.ready(), '127.0.0.1').on('error', () => {})
  await once(server, 'connection')
  forward.child.kill('SIGKILL')
  await t.resolves(untilNoSsh())
  socket.destroy()
})

t.test('a busy port and a failed login are named', async t => {
  const { port } = await serve(t, 'other', '127.0.0.1')
  t.equal(
    await start(t, '0:80', `${port}:5432`).ended,
    `1 port ${port} is in use on this computer; name another, or take a free one: fleetctl port-forward shop web 0:5432\n`,
  )
  await logins.stop(1)
  t.match(await start(t, '0:80').ended, /^1 ssh to core-01 has failed: .*Connection refused\n$/)
})

t.test('ports, machines and reasons', async t => {
  t.strictSame(pairsIn(['80', '8443:443/tcp', ':53']), [
    { local: 80, remote: 80 },
    { local: 8443, remote: 443 },
    { local: 0, remote: 53 },
  ])
  for (const word of ['0', '65536', '65536:1', '0.0.0.0:80:80', '53/udp', 'http', '1:', ''])
    t.throws(() => pairsIn([word]), /is not \[LOCAL:\]PORT/, word)
  t.throws(() => pairsIn(['80', '80:81']), /80 is given twice/)
  const service = web([instance(1, 'failed'), instance(3, 'passed')])
  const others = [1, 2, 3].map(at => instance(at, 'passed').machine!)
  t.strictSame(
    waysTo(app('running'), service, others).map(({ id }) => id),
    ['id3', 'id1', 'id2'],
  )
  for (const said of [
    'Name or service not known',
    'No address associated with hostname',
    'getaddrinfo ENOTFOUND db',
  ])
    t.equal(whyRefused('shop', 'db', said), 'no instance of db runs now; see fleetctl apps shop')
})
