// Machines whose meshd is a real process, on loopback and a mock kernel: see inside.ts.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import { runProgram } from '../../../daemons/mesh/ctl/program.ts'
import { askDaemon } from '../../../daemons/mesh/host/client.ts'
import { makeKeys } from '../../../daemons/mesh/kernel/host/key.ts'
import { ownAddress, ownFolder, Place, Program, until } from '../../etcd/lib/program.ts'
import { type Held, MockKernel, publicKeyOf } from '../../lib/mesh-kernel.ts'
import type { Namespace } from './namespace.ts'

export const SECRET = 'ab'.repeat(32)

interface Site {
  folder: string
  /** The first three numbers of addresses that no other test uses. */
  loopback: string
  etcdUrl: string
}

/** A `Machine` keeps its files and its kernel across the runs of its daemon. */
export class Machine {
  readonly root: string
  readonly address: string
  daemon!: Program
  /** In a namespace, the machine has its true addresses, and the real `ip` and `nft`. */
  place: Namespace | undefined
  readonly #t: Test
  readonly #site: Site
  readonly #number: number

  constructor(t: Test, site: Site, number: number) {
    this.root = join(site.folder, String(number))
    this.address = `192.0.2.${number}`
    this.#t = t
    this.#site = site
    this.#number = number
  }

  get kernel(): Held {
    return JSON.parse(this.read('kernel.json'))
  }

  get key(): string {
    return publicKeyOf(this.read('var/lib/mesh/key'))
  }

  read(path: string): string {
    return existsSync(join(this.root, path)) ? readFileSync(join(this.root, path), 'utf8') : ''
  }

  async write(path: string, text = '', mode = 0o644): Promise<void> {
    await mkdir(dirname(join(this.root, path)), { recursive: true })
    await writeFile(join(this.root, path), text, { mode })
  }

  async remove(path: string): Promise<void> {
    await rm(join(this.root, path), { recursive: true, force: true })
  }

  /** Its etcd is told of the machines with these numbers. */
  async install(seeds: readonly number[], settings: object = {}): Promise<this> {
    const cluster = seeds.map(number => `m${number}=http://192.0.2.${number}:2380`)
    await this.write('etc/orlop/mesh.json', JSON.stringify({ secret: SECRET, ...settings }))
    await this.write('etc/machine-id', `${String(this.#number).padStart(32, '0')}\n`)
    await this.write('etcd.service.shown', `Environment=ETCD_INITIAL_CLUSTER=${cluster.join(',')}\n`)
    await this.write('fleet.service.shown', `Environment=FLEET_ETCD_SERVERS=${this.#site.etcdUrl}\n`)
    await this.write('bin/systemd-notify', `#!/bin/sh\necho "$2" > '${this.root}/notified'\n`, 0o755)
    await mkdir(join(this.root, 'run'), { recursive: true })
    return this
  }

  run(program: 'meshd' | 'meshctl', ...args: string[]): Program {
    const { folder, loopback } = this.#site
    const words = [folder, String(this.#number), loopback, program, ...args]
    // A planted mistake comes by NODE_OPTIONS.
    const env = {
      NODE_OPTIONS: process.env.NODE_OPTIONS ?? '',
      ORLOP_MESH_PROGRAMS: this.place?.programs ?? '',
    }
    return new Program(this.#t, 'test/mesh/lib/inside.ts', words, env, this.place?.entrance)
  }

  /** Starts the daemon, and waits until it has told systemd that it is ready. */
  async start(): Promise<void> {
    await this.remove('notified')
    this.daemon = this.run('meshd')
    await until('READY=1', () => this.read('notified') === 'READY=1\n' || this.daemon.status !== undefined)
    if (this.daemon.status !== undefined) throw new Error(this.daemon.log)
  }

  /** Runs meshctl in this process, which saves the time of a start. */
  async ctl(line: string, input = ''): Promise<{ status: number; out: string; err: string }> {
    const out: string[] = []
    const err: string[] = []
    const status = await runProgram(line.split(' '), {
      out: text => void out.push(text),
      err: text => void err.push(text),
      input: async () => input,
      ask: request => askDaemon(this.root, request),
      random: () => randomBytes(32).toString('hex'),
      makeKeys: () => makeKeys(new MockKernel().tool),
    })
    return { status, out: out.join(''), err: err.join('') }
  }

  /** Waits until a command prints this, and returns all that it printed. */
  async prints(line: string, pattern: RegExp): Promise<string> {
    return await until(`${pattern} on ${this.address}`, async () => {
      const { out, err } = await this.ctl(line)
      if (pattern.test(out)) return out
      throw new Error(`${out}${err}${this.daemon.log}`)
    })
  }
}

/**
 * `openSite` returns a maker of machines that can reach one another.
 *
 * @param members the numbers of the machines that etcd lists; without them, no etcd answers
 */
export async function openSite(t: Test, members?: readonly number[]): Promise<(number: number) => Machine> {
  const [, high, low, count] = ownAddress().split('.').map(Number)
  const loopback = `127.${high! + 64}.${low}`
  const folder = await ownFolder(t)
  const etcd = new Place('etcd', folder)
  if (members !== undefined) {
    etcd.start(t, ['--initial-cluster', etcd.entry])
    await until('etcd', async () => (await etcd.set('/ready', '')) < 300)
  }
  // A real etcd would call the members that it lists.
  const front = createServer((incoming, response) => {
    const list = members?.map(number => ({
      id: `${number}`.repeat(4),
      peerURLs: [`http://192.0.2.${number}:2380`],
    }))
    if (list === undefined) return void response.destroy()
    if (incoming.url === '/v2/members') return void response.end(JSON.stringify({ members: list }))
    const { method, headers, url } = incoming
    const onward = request(etcd.clientUrl + url, { method, headers }, answer =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    )
    incoming.pipe(onward.on('error', () => response.destroy()))
  })
  await once(front.listen(0, `${loopback}.${200 + count!}`), 'listening')
  t.teardown(() => void front.close().closeAllConnections())
  const { address, port } = front.address() as AddressInfo
  return number => new Machine(t, { folder, loopback, etcdUrl: `http://${address}:${port}` }, number)
}
