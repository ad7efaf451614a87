// Programs of the packed binary, and the builder, before a server whose authority stands only among the certificates of
// the machine, and before one whom nobody knows. Here the machine is what SSL_CERT_FILE and SSL_CERT_DIR name.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join, resolve } from 'node:path'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { buildBinary } from '../../build/bundle/host/binary.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { findMirrors } from '../../build/deb/host/apt.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { Tools } from '../../build/tools/host/tools.ts'
import { ownAddress, Place } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'

/** Packing writes some hundred megabytes, on a host busy with other tests. */
t.setTimeout(patience(240_000))

/** For one program to start and to say what it has to. */
const PATIENCE_MS = 30_000

const root = resolve(import.meta.dirname, '../..')
const cache = await Cache.open()
const tools = await Tools.open(await readLock(root), { cache, mirrors: findMirrors, progress: silent })
const binary = await buildBinary({ root, cache, tools, progress: silent })

/** `Case` says how a program is brought to ask the server, and what it says when it has an answer. */
interface Case {
  name: string
  command: (url: string, folder: string) => string[]
  served: RegExp
  /** It goes on, and is to be ended by who started it. */
  goesOn?: boolean
  /** `asks` says how many connections it makes at once. */
  asks?: number
}

const { cert, key, ca } = testCertificate('server')
const peer = testCertificate('peer')

const CASES: readonly Case[] = [
  {
    name: 'coreos-cloudinit',
    command: url => [binary.path, 'coreos-cloudinit', '--validate', `--from-url=${url}/user-data`],
    served: /unrecognized key "hostnam"/,
  },
  {
    name: 'fleetctl',
    command: url => [binary.path, 'fleetctl', `--endpoint=${url}`, 'list-machines'],
    served: /^MACHINE/,
  },
  {
    name: 'fleetctl before etcd',
    command: url => [binary.path, 'fleetctl', '--driver=etcd', `--endpoint=${url}`, 'list-machines'],
    served: /Key not found|^MACHINE/,
  },
  {
    name: 'etcdctl',
    command: url => [binary.path, 'etcdctl', '--no-sync', `--endpoints=${url}`, 'get', '/x'],
    served: /Key not found/,
  },
  {
    name: 'etcd --discovery',
    command: (url, folder) => etcd(folder, '--discovery', `${url}/token`),
    served: /size key not found/,
  },
  {
    name: 'etcd --proxy',
    command: (url, folder) => etcd(folder, '--proxy=on', `--initial-cluster=other=${url}`),
    served: /cannot fetch cluster info.*it answers 404/,
    goesOn: true,
  },
  {
    name: 'a member before its peer',
    command: (url, folder) => {
      const place = new Place('n1', folder, { peer: 'https' })
      const files = ['--peer-cert-file', join(folder, 'cert.pem'), '--peer-key-file', join(folder, 'key.pem')]
      const cluster = ['--initial-cluster', `${place.entry},other=${url}`]
      return [binary.path, 'etcd', ...place.flags, ...files, ...cluster]
    },
    served: /cannot reach .*404/,
    goesOn: true,
  },
  {
    name: 'orlop lock',
    command: () => [process.execPath, join(root, 'build/cli/orlop.mjs'), 'lock'],
    served: /InRelease.*not found|not found.*InRelease/,
    asks: JSON.parse(readFileSync(join(root, 'image/packages.json'), 'utf8')).suites.length,
  },
]

function etcd(folder: string, ...flags: string[]): string[] {
  return [binary.path, 'etcd', ...new Place('n1', folder).flags, ...flags]
}

/** A server that has nothing, and counts who comes. */
async function serve(t: Test): Promise<{ url: string; connections: () => number }> {
  let count = 0
  const server = createServer({ cert, key }, (request, response) => {
    if (request.url === '/user-data') response.end('#cloud-config\nhostnam: x\n')
    else if (request.url?.startsWith('/fleet/')) response.end('{"machines":[]}')
    else response.writeHead(404).end('{"errorCode":100,"message":"Key not found","cause":"/","index":1}')
  })
  server.on('connection', () => (count += 1))
  server.listen(0, ownAddress())
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  const { address, port } = server.address() as { address: string; port: number }
  const hosts = [address]
  server.setSecureContext(testCertificate('server', { hosts }))
  return { url: `https://${address}:${port}`, connections: () => count }
}

/** Runs a command until it ends or has said something, and gives what it has said. */
async function run(
  command: string[],
  env: Record<string, string>,
  until: RegExp | undefined,
): Promise<string> {
  const child = spawn(command[0]!, command.slice(1), {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: PATIENCE_MS,
  })
  let said = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      said += text
      if (until?.test(said)) child.kill('SIGKILL')
    })
  await once(child, 'close')
  return said
}

const REFUSED = /its certificate is rejected: |certificate signed by unknown authority/

for (const { name, command, served, goesOn = false, asks = 1 } of CASES)
  t.test(name, async t => {
    const { url, connections } = await serve(t)
    const files = () => ({ 'cert.pem': peer.cert, 'key.pem': peer.key, certificates: {} })
    const folder = t.testdir({ known: { ...files(), 'ca.pem': ca }, unknown: { ...files(), 'ca.pem': '' } })
    const ask = async (machine: 'known' | 'unknown', until: RegExp) => {
      const home = join(folder, machine)
      const env = {
        PATH: process.env.PATH ?? '',
        HOME: home,
        ORLOP_CACHE: join(home, 'cache'),
        ORLOP_DEBIAN_MIRROR: `${url}/debian`,
        ORLOP_DEBIAN_SECURITY_MIRROR: `${url}/debian-security`,
        SSL_CERT_FILE: join(home, 'ca.pem'),
        SSL_CERT_DIR: join(home, 'certificates'),
      }
      t.match(await run(command(url, home), env, goesOn ? until : undefined), until, machine)
    }
    await ask('known', served)
    const before = connections()
    await ask('unknown', REFUSED)
    t.ok(connections() > before, 'it has asked')
    if (!goesOn) t.ok(connections() - before <= asks, 'and not again')
  })
