// Debian's HAProxy, uacme and pebble, for the host.

import { type ChildProcess, spawn } from 'node:child_process'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { get } from 'node:https'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { groupOfExtension } from '../../../build/deb/extensions.ts'
import { answerQuery } from '../../../daemons/mesh/names/answer.ts'
import type { Directory } from '../../../daemons/mesh/names/directory.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { testCertificate } from '../../lib/tls/certificates.ts'
import { findOnHost } from './compose.ts'
import { openOriginals } from './programs.ts'

/** `findIngress` returns a folder with the programs of the extension `ingress`. */
export function findIngress(): Promise<string> {
  // An extension's group lacks the libraries that the image has.
  return findOnHost('ingress', namesOf => [
    ...namesOf(groupOfExtension('ingress')),
    ...namesOf('root').filter(name => /^z?lib/.test(name)),
  ])
}

/** `serveNames` answers with the mesh's own code, but for names of any domain. */
export async function serveNames(addressesOf: (name: string) => string[] | undefined): Promise<Socket> {
  const socket = createSocket('udp4')
  socket.on('message', (query, { port, address }) => {
    const labels = []
    let end = 12
    for (; query[end]; end += query[end]! + 1)
      labels.push(query.toString('latin1', end + 1, end + 1 + query[end]!))
    const addresses = addressesOf(labels.join('.').toLowerCase())?.map(one => ({
      owner: '',
      address: one,
      port: 0,
    }))
    const directory = { find: () => addresses && { addresses, services: [], owners: 1 } }
    const own = Buffer.from('\x01x\x07cluster\x08internal')
    const asked = Buffer.concat([query.subarray(0, 12), own, query.subarray(end)])
    const answer = answerQuery(asked, directory as unknown as Directory, Math.random)!
    socket.send(
      [answer.subarray(0, 12), query.subarray(12, end), answer.subarray(12 + own.length)],
      port,
      address,
    )
  })
  await once(socket.bind(0, '127.0.0.1'), 'listening')
  return socket
}

export interface PebbleOptions {
  folder: string
  /** Where it looks for the answers to challenges, on the addresses that `addressesOf` gives. */
  httpPort: number
  addressesOf?(name: string): string[] | undefined
  /** A name server on the loopback, which it asks instead. */
  dnsPort?: number
  /** The address under which its clients reach the host's loopback. */
  host?: string
  lifeSeconds?: number
}

/** `Pebble` is an ACME authority on the loopback. It looks names up in a server of its own. */
export class Pebble {
  readonly url: string
  /** The authority of its own HTTPS. */
  readonly ca: string
  /** The root of the certificates that it issues. */
  root = ''
  /** The number of certificates that it has issued. */
  issued = 0
  #child: ChildProcess | undefined
  #names: Socket | undefined

  private constructor(url: string, ca: string) {
    this.url = url
    this.ca = ca
  }

  static async start({
    folder,
    httpPort,
    addressesOf,
    dnsPort,
    host = '127.0.0.1',
    lifeSeconds = 90 * 86_400,
  }: PebbleOptions) {
    const { cert, key, ca } = testCertificate('pebble', { hosts: [host, '127.0.0.1'] })
    const [port, management] = [await freePort(), await freePort()]
    const [certificate, privateKey, config] = ['cert', 'key', 'json'].map(ending =>
      join(folder, `pebble.${ending}`),
    )
    const places = { listenAddress: `127.0.0.1:${port}`, managementListenAddress: `127.0.0.1:${management}` }
    const settings = {
      ...places,
      certificate,
      privateKey,
      httpPort,
      tlsPort: httpPort,
      certificateValidityPeriod: lifeSeconds,
    }
    await writeFile(certificate!, cert)
    await writeFile(privateKey!, key)
    await writeFile(config!, JSON.stringify({ pebble: settings }))
    const pebble = new Pebble(`https://${host}:${port}/dir`, ca)
    if (dnsPort === undefined) pebble.#names = await serveNames(addressesOf!)
    const words = ['-config', config!, '-dnsserver', `127.0.0.1:${dnsPort ?? pebble.#names!.address().port}`]
    const env = { PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0', PEBBLE_AUTHZREUSE: '0' }
    const program = join((await openOriginals('pebble')).programs, 'pebble')
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', program, ...words], {
      env: { ...env, PATH: process.env.PATH },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    pebble.#child = child
    createInterface({ input: child.stdout }).on('line', line => {
      if (line.includes('Issued certificate')) pebble.issued++
    })
    while (pebble.root === '') {
      if (child.exitCode !== null) throw new Error('pebble has ended')
      const asked = once(get(`https://127.0.0.1:${management}/roots/0`, { ca }), 'response')
      pebble.root = await asked.then(
        ([answer]) => text(answer),
        () => new Promise<string>(go => setTimeout(go, 100, '')),
      )
    }
    return pebble
  }

  close(): void {
    this.#child?.kill()
    this.#names?.close()
    this.#names = undefined
  }
}
