// Real proxies for the machines of an `AppCluster`. Machine N has the address 127.0.0.1N, so that all share a port.

import { type ChildProcess, spawn } from 'node:child_process'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { copyFile, mkdir, rm, writeFile } from 'node:fs/promises'
import { createServer, type IncomingHttpHeaders, request, type Server } from 'node:http'
import { request as requestTls } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TLSSocket } from 'node:tls'
import { isThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { tryPort } from '../../../daemons/apps/ingress/host/haproxy.ts'
import { findIngress, serveNames } from '../../compat/lib/ingress.ts'
import { until } from '../../fleet/lib/live.ts'
import type { AppCluster, AppMachine } from './cluster.ts'

const HOOK = join(import.meta.dirname, '../../../image/extensions/ingress/usr/lib/ingress/hook')
const STOP = join(HOOK, '../stop')
const NOTICE_SECONDS = 2
/** With it, appd looks at ports and certificates four times a second. */
export const ROUND_MS = 3_000

export interface Visit {
  status: number
  body: string
  headers: IncomingHttpHeaders
  /** Of the certificate. */
  serial: string
}

export interface Asking {
  ca?: string
  headers?: object
  method?: string
  body?: string
  signal?: AbortSignal
  localAddress?: string
}

/** `visit` asks for a URL at an address and port, whatever its name would lead to. */
export async function visit(
  url: string,
  host: string,
  port: number,
  { body, ...more }: Asking = {},
): Promise<Visit> {
  const { protocol, hostname, pathname, search } = new URL(url)
  const headers = { host: hostname, ...more.headers }
  const options = {
    ...more,
    host,
    port,
    path: pathname + search,
    headers,
    servername: hostname,
    agent: false,
  }
  const [answer] = await once((protocol === 'https:' ? requestTls : request)(options).end(body), 'response')
  const serial = (answer.socket as TLSSocket).getPeerCertificate?.().serialNumber ?? ''
  return { status: answer.statusCode, headers: answer.headers, serial, body: await text(answer) }
}

/** `freeWebOffset` returns a number to add to 80 and 443. The sums are below the ports that the kernel gives out. */
export async function freeWebOffset(): Promise<number> {
  for (;;) {
    const offset = 10_000 + Math.floor(Math.random() * 10_000)
    if ((await tryPort('0.0.0.0', offset + 80)) + (await tryPort('0.0.0.0', offset + 443)) === 'freefree')
      return offset
  }
}

/** `ProxyLog` stands in for the journal's syslog socket. */
export class ProxyLog {
  /** Each is what the journal would keep as MESSAGE. */
  readonly lines: string[] = []
  readonly #socket = createSocket('udp4', data => {
    this.lines.push(/^<\d+>\w{3} [ \d]\d [\d:]{8} haproxy\[\d+\]: (.*)\n$/s.exec(`${data}`)![1]!)
  })

  static async open(): Promise<ProxyLog> {
    const log = new ProxyLog()
    await once(log.#socket.bind(0, '127.0.0.1'), 'listening')
    return log
  }

  get address(): string {
    return `127.0.0.1:${this.#socket.address().port}`
  }

  close(): void {
    this.#socket.close()
  }
}

/** `Proxies` installs the extension, and stands in for `ingress.service` and for the mesh's names. */
export class Proxies {
  /** By `SERVICE.APP`, the addresses of its healthy instances. */
  readonly names = new Map<string, string[]>()
  /** It is added to 80 and 443. */
  offset = 0
  /** How often a proxy was started. */
  starts = 0
  /** The lines of all machines. */
  readonly log: ProxyLog
  readonly #cluster: AppCluster
  readonly #children = new Map<AppMachine, ChildProcess>()
  readonly #servers: Server[] = []
  #names: Socket | undefined

  private constructor(cluster: AppCluster, log: ProxyLog) {
    this.#cluster = cluster
    this.log = log
  }

  static async open(cluster: AppCluster): Promise<Proxies> {
    const proxies = new Proxies(cluster, await ProxyLog.open())
    const programs = await findIngress()
    const names = await serveNames(name => proxies.names.get(name.replace('.cluster.internal', '')))
    proxies.#names = names
    proxies.offset = await freeWebOffset()
    const logged = { logSocket: proxies.log.address }
    for (const machine of cluster.machines) {
      machine.proxy = {
        nameServer: `127.0.0.1:${names.address().port}`,
        addresses: [proxies.addressOf(machine)],
        webOffset: proxies.offset,
        ...logged,
        haproxy: join(programs, 'haproxy'),
        uacme: join(programs, 'uacme'),
      }
      machine.env = {
        SSL_CERT_FILE: `${cluster.fleet.folder}/trusted.pem`,
        SSL_CERT_DIR: `${machine.root}/none`,
      }
      await mkdir(`${machine.root}/run/ingress`)
      const server = createServer(async ({ url }, response) => {
        const isDone = await proxies.#control(machine, url === '/restart').then(
          () => true,
          () => false,
        )
        response.writeHead(isDone ? 200 : 500).end()
      })
      proxies.#servers.push(server.listen(`${machine.root}/run/ingress.sock`))
    }
    await cluster.restartAll(ROUND_MS)
    return proxies
  }

  addressOf(machine: AppMachine): string {
    return `127.0.0.1${this.#cluster.machines.indexOf(machine) + 1}`
  }

  async install(machines: readonly AppMachine[] = this.#cluster.machines): Promise<void> {
    for (const { root } of machines) await copyFile(HOOK, `${root}/hook`)
  }

  /** Makes the machines trust an authority's own HTTPS. */
  trust(ca: string): Promise<void> {
    return writeFile(`${this.#cluster.fleet.folder}/trusted.pem`, ca)
  }

  runs(machine: AppMachine): boolean {
    return this.#children.has(machine)
  }

  visit(url: string, machine: AppMachine, more?: Parameters<typeof visit>[3]): Promise<Visit> {
    return visit(url, this.addressOf(machine), this.offset + (url.startsWith('https') ? 443 : 80), more)
  }

  /** Stops the master of a machine's proxy for a while. The proxy serves on, and cannot reload. */
  pause(machine: AppMachine): Disposable {
    const child = this.#children.get(machine)!
    child.kill('SIGSTOP')
    return { [Symbol.dispose]: () => void child.kill('SIGCONT') }
  }

  /** Ends a machine's proxy, and cuts its connections. */
  async kill(machine: AppMachine): Promise<void> {
    const child = this.#children.get(machine)
    this.#children.delete(machine)
    if (child?.exitCode !== null || child.signalCode !== null) return
    // A master that is re-executing itself loses the signal.
    const again = setInterval(() => child.kill(), 1_000)
    child.kill()
    await once(child, 'close').finally(() => clearInterval(again))
    await rm(`${machine.root}/run/master.sock`, { force: true })
  }

  async close(): Promise<void> {
    for (const server of this.#servers) server.close()
    for (const machine of this.#cluster.machines) await this.kill(machine)
    this.#names?.close()
    this.log.close()
  }

  async #control(machine: AppMachine, isRestart: boolean): Promise<void> {
    const run = `${machine.root}/run`
    const MAINPID = `${this.#children.get(machine)?.pid ?? ''}`
    const times = { NOTICE_SECONDS: `${NOTICE_SECONDS}`, FINISH_SECONDS: '30' }
    await runTool(STOP, [`${run}/ingress/haproxy.cfg`], {
      env: { PATH: process.env.PATH, MAINPID, RUNTIME_DIRECTORY: `${run}/haproxy`, ...times },
    })
    await this.kill(machine)
    for (const name of ['haproxy', 'master.sock'])
      await rm(`${run}/${name}`, { recursive: true, force: true })
    if (!isRestart) return
    await mkdir(`${run}/haproxy`)
    const pidFile = `${run}/haproxy.${++this.starts}.pid`
    const words = [
      '-W',
      '-f',
      `${run}/ingress/haproxy.cfg`,
      '-f',
      `${run}/haproxy`,
      '-S',
      `${run}/master.sock`,
      '-p',
      pidFile,
    ]
    // At a reload HAProxy runs its own name again, so that must be found in PATH.
    const env = { PATH: join(machine.proxy!.haproxy, '..') }
    const child = spawn(machine.proxy!.haproxy, words, {
      env,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    child.stderr.resume()
    this.#children.set(machine, child)
    await until(async () => {
      if (child.exitCode !== null) throw new Error('HAProxy has ended')
      return await isThere(pidFile)
    })
  }
}
