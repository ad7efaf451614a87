// A hoster that rents out Debian servers, in a network with no way out.
//
//     server-1 ─┐           ┌─ DHCP, DNS, NTP
//     server-2 ─┼─ Router ──┤
//     server-3 ─┘           └─ Uplink ── the host's loopback: users, the registry, pebble

import { once } from 'node:events'
import { mkdir } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Server as Listener } from 'node:net'
import { join, resolve } from 'node:path'
import { pipeline } from 'node:stream'
import type { Arch } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { TIME_FACTOR_FILE } from '#lib/time/factor.ts'
import { applicationRegistry } from '../../../../build/vm/registry/host/applications.ts'
import { registryServer } from '../../../../build/vm/registry/host/folder.ts'
import { type Asking, type Visit, visit } from '../../../apps/lib/proxies.ts'
import { Pebble } from '../../../compat/lib/ingress.ts'
import { testCertificate } from '../../../lib/tls/certificates.ts'
import { openLaboratory, ROOT } from '../../lib/image.ts'
import { linkOf, SERVERS_MAX, SERVICES } from './addresses.ts'
import type { Order } from './order.ts'
import { Router } from './router.ts'
import { type Hall, Server } from './server.ts'
import { LOOPBACK, Uplink } from './uplink.ts'
import { addUser, type User } from './user.ts'

/** It is above the time for which an emulated machine's proxy holds a request. */
const VISIT_MS_MAX = 400_000

/** `Site` is the hoster. Its network runs in this process, so a test must not wait for a server synchronously. */
export class Site {
  /** The URL under which servers reach the registry of test images. */
  registry = ''
  readonly #hall: Hall
  readonly #endings: AsyncDisposableStack
  readonly #roots: string[] = []
  #rented = 0

  private constructor(hall: Hall, endings: AsyncDisposableStack) {
    this.#hall = hall
    this.#endings = endings
  }

  /** `open` starts the network for servers of one architecture. `path` must be short, because it holds sockets; the caller removes it. */
  static async open(path: string, arch?: Arch): Promise<Site> {
    const folder = resolve(path)
    await mkdir(folder, { recursive: true })
    console.log(`# The site is in ${folder}. Log in with ${join(folder, 'USER/bin/ssh')} root@ADDRESS`)
    const laboratory = await openLaboratory(arch)
    const { tools, cache } = laboratory
    const registry = registryServer(
      await applicationRegistry(tools, { root: ROOT, cache, progress: silent }, arch),
    )
    await using endings = new AsyncDisposableStack()
    const router = endings.use(new Router())
    const uplink = endings.use(await Uplink.start(laboratory, folder, router))
    const site = new Site({ laboratory, folder, router, uplink }, endings.move())
    site.registry = `http://${await site.expose(await site.#listen(registry))}`
    return site
  }

  /** A cloud-config that makes Orlop pull from the site's registry and trust the HTTPS of its authorities. */
  get userData(): string {
    const files = [
      { path: '/etc/docker/daemon.json', content: JSON.stringify({ 'registry-mirrors': [this.registry] }) },
      { path: TIME_FACTOR_FILE, content: '6' },
      { path: '/etc/ssl/certs/pebble.pem', content: testCertificate('pebble').ca },
    ]
    const items = files.map(
      ({ path, content }) => `  - path: ${path}\n    content: ${JSON.stringify(content)}\n`,
    )
    return `#cloud-config\nwrite_files:\n${items.join('')}`
  }

  user(name: string): Promise<User> {
    return addUser(this.#hall, name)
  }

  /** `rent` turns a new server on, and does not wait for its boot. */
  async rent(order: Order): Promise<Server> {
    const number = ++this.#rented
    if (number > SERVERS_MAX) throw new Error(`a site has at most ${SERVERS_MAX} servers`)
    const link = linkOf(number, order.network ?? 'dhcp')
    const server = await Server.install(this.#hall, `server-${number}`, link, order)
    this.#endings.defer(() => server.powerOff())
    await server.powerOn()
    console.log(`# ${server.name} is ${server.dest}`)
    return server
  }

  /** `expose` lets servers reach a port of the host's loopback, and returns their `ADDRESS:PORT` for it. */
  expose(hostPort: number): Promise<string> {
    return this.#hall.uplink.expose(hostPort)
  }

  /** `authority` starts pebble, which visitors then trust. It checks each challenge at the server that `named` returns. */
  async authority(named: () => Server, lifeSeconds = 90 * 86_400): Promise<Pebble> {
    const relay = createServer(socket =>
      pipeline(socket, connect(named().hostPort(80), LOOPBACK), socket, () => {}),
    )
    const pebble = await Pebble.start({
      folder: this.#hall.folder,
      httpPort: await this.#listen(relay),
      addressesOf: () => [LOOPBACK],
      host: SERVICES,
      lifeSeconds,
    })
    this.#endings.defer(() => pebble.close())
    this.#roots.push(pebble.root)
    // Pebble takes the URLs in its answers from the Host header, so it works under another port.
    const { port, pathname } = new URL(pebble.url)
    return Object.assign(pebble, { url: `https://${await this.expose(Number(port))}${pathname}` })
  }

  /** `visit` asks a server for a URL, as a browser does whose DNS names that server. */
  visit(url: string, server: Server, more: Asking = {}): Promise<Visit> {
    return visit(url, LOOPBACK, server.hostPort(url.startsWith('https') ? 443 : 80), {
      ...more,
      ca: this.#roots.join('\n'),
      signal: AbortSignal.timeout(VISIT_MS_MAX),
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#endings.disposeAsync()
  }

  async #listen(listener: Listener): Promise<number> {
    await once(listener.listen(0, LOOPBACK), 'listening')
    this.#endings.defer(() => void listener.close())
    return (listener.address() as AddressInfo).port
  }
}
