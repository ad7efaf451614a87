// This program runs in a network namespace that has only a loopback. Machine N is the block 127.0.N.0/24, and nft cuts
// its power. It prints after how many seconds each connection through HAProxy has ended.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { tryTool } from '#lib/host/run.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { Cutter } from '../../../daemons/mesh/host/cutter.ts'
import { Poller } from '../../../daemons/mesh/host/poll.ts'
import { SYSTEM_WIRES } from '../../../daemons/mesh/host/wires.ts'
import { outputOf, type Tool } from '../../../daemons/mesh/kernel/host/tool.ts'
import { peerAt } from '../../lib/mesh-views.ts'
import { openNetworkTools } from '../../mesh/lib/namespace.ts'
import { HOST, LoneProxy } from './haproxy.ts'

/** The mesh never hears of the death of `unnoticed`, and takes `living` for down although its kernel answers. */
const APPS = ['dead', 'unnoticed', 'stalled', 'living']
const [STALL_MS, DOWN_MS, WATCH_MS] = [9000, 12_000, 31_000]
const KEY = 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=='
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket'
const SWITCH = `HTTP/1.1 101 OK\r\n${UPGRADE}\r\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n`

const tools = await openNetworkTools()
const tool: Tool = (program, words, input) => {
  const { file, args, env } = tools.command(program, words)
  return tryTool(file, args, { input, env })
}
const nft = (script: string) => outputOf(tool, 'nft', ['-f', '-'], `${script}\n`)
const addressOf = (name: string) => `127.0.${APPS.findIndex(app => name.includes(app)) + 1}.1`
await outputOf(tool, 'ip', ['link', 'set', 'lo', 'up'])

// After a connection's first bytes the service reads nothing more.
const server = createServer(socket =>
  socket
    .on('error', () => {})
    .once('data', bytes => {
      if (`${bytes}`.startsWith('GET / ')) socket.end('HTTP/1.0 200 OK\r\n\r\n')
      else if (`${bytes}`.startsWith('GET /ws')) socket.write(SWITCH)
      socket.pause()
      server.emit('asked')
    }),
)
await once(server.listen(7000, '0.0.0.0'), 'listening')
const ways = APPS.map(app => ({ app, service: 'web', target: 7000 }))
const routes = ways.map(way => ({ ...way, host: `${way.app}.test`, path: '', isPlain: true }))
const ports = ways.map((way, at) => ({ ...way, address: '', published: 8000 + at }))
const proxy = await LoneProxy.start({ wants: { routes, ports }, addressOf })

const ended: Record<string, number> = {}
let cutAt = 0
async function open(name: string, port: number, first: string) {
  const socket = connect(port, HOST).on('error', () => {})
  socket.resume().once('close', () => (ended[name] = (performance.now() - cutAt) / 1000))
  socket.write(first)
  await once(server, 'asked')
  return socket
}
const uploads = []
for (const [at, app] of APPS.entries()) {
  const head = `HTTP/1.1\r\nHost: ${app}.test\r\n`
  await open(`${app} subscriber`, 8000 + at, 'SUBSCRIBE')
  await open(`${app} request`, proxy.offset + 80, `GET /slow ${head}Connection: close\r\n\r\n`)
  await open(`${app} WebSocket`, proxy.offset + 80, `GET /ws ${head}${UPGRADE}\r\n${KEY}\r\n\r\n`)
  if (app !== 'unnoticed') uploads.push(await open(`${app} upload`, 8000 + at, 'PUT'))
}

await nft(`table ip cut { set off { type ipv4_addr; elements = { ${APPS.slice(0, 3).map(addressOf)} }; }
  chain in { type filter hook input priority 0; ip saddr @off drop; ip daddr @off drop; }; }`)
cutAt = performance.now()
for (const upload of uploads) upload.write(Buffer.alloc(32 << 20))
await pause(STALL_MS)
await nft(`delete element ip cut off { ${addressOf('stalled')} }`)
await pause(DOWN_MS - STALL_MS)
const peers = [1, 3, 4].map(n =>
  peerAt(n, { addresses: [`127.0.${n}.1`], block: `127.0.${n}.0/24`, state: 'down' }),
)
const poller = new Poller(SYSTEM_WIRES, HOST)
new Cutter({ tool, poller, clock: systemClock, log: console.error }).follow({ self: peerAt(9), peers })
await pause(WATCH_MS - DOWN_MS)
process.stdout.write(JSON.stringify(ended))
await proxy.close()
process.exit()
