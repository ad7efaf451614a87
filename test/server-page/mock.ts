import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type {
  MachineRow,
  Rollout,
  RolloutCommand,
  Session,
  StreamEvents,
} from '../../update-engine/server/api.ts'
import { type PageFile, readPage } from '../../update-engine/server/host/page.ts'
import { STATES } from '../../update-engine/server/list.ts'
import { MockFleet } from './fleet.ts'

const TOKEN = 'secret'

/** Serves the page and an API of the same types as the update server's, on loopback. */
export class MockServer {
  readonly fleet: MockFleet
  /** `commands` records the posted commands in order. */
  readonly commands: { group: string; command: RolloutCommand }[] = []
  role: Session['role'] = 'admin'
  /** The answer to the next command, when it is to be refused. */
  refusal: string | undefined
  /** `url` is the page's address. It stays the same across a restart. */
  url = ''
  /** `asked` counts the requests to each path. */
  readonly asked = new Map<string, number>()
  /** Answers this path with an error. */
  broken: string | undefined
  readonly #server: Server
  readonly #streams = new Set<ServerResponse>()
  readonly #page: ReadonlyMap<string, PageFile>

  private constructor(page: ReadonlyMap<string, PageFile>, fleet: MockFleet) {
    this.#page = page
    this.fleet = fleet
    this.#server = createServer((request, response) => void this.#answer(request, response))
  }

  static async start(fleet: MockFleet = new MockFleet(Date.now())): Promise<MockServer> {
    const server = new MockServer(await readPage(), fleet)
    await server.listen()
    return server
  }

  get readers(): number {
    return this.#streams.size
  }

  /** Begins, or comes back on the same port. */
  async listen(): Promise<void> {
    const port = this.url === '' ? 0 : Number(new URL(this.url).port)
    await new Promise<void>(resolve => this.#server.listen(port, '127.0.0.1', resolve))
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  /** Goes away, as a server that is restarted. */
  async close(): Promise<void> {
    this.#server.closeAllConnections()
    await new Promise(resolve => this.#server.close(resolve))
  }

  emit<Name extends keyof StreamEvents>(name: Name, value: StreamEvents[Name]): void {
    for (const stream of this.#streams) stream.write(`event: ${name}\ndata: ${JSON.stringify(value)}\n\n`)
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
    const file = this.#page.get(pathname)
    if (file !== undefined) {
      response.writeHead(200, { 'content-type': file.type, 'content-security-policy': "default-src 'self'" })
      response.end(file.bytes)
      return
    }
    const path = pathname.replace('/api/v1/', '')
    this.asked.set(path, (this.asked.get(path) ?? 0) + 1)
    const [status, value] = await this.#api(path, searchParams, request)
    if (path === 'stream' && status === 200) return this.#stream(response)
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value))
  }

  async #api(path: string, query: URLSearchParams, request: IncomingMessage): Promise<[number, unknown]> {
    if (path === this.broken) return [503, { error: 'the disk is full' }]
    const body = request.method === 'POST' ? JSON.parse(await text(request)) : undefined
    if (path === 'session') {
      if (body !== undefined && body.token !== TOKEN)
        return [401, { error: 'the token is none', field: 'token' }]
      if (body !== undefined) this.role = 'admin'
      return [200, { role: this.role }]
    }
    if (this.role === 'none') return [401, { error: 'sign in' }]
    const [kind, id] = path.split('/').map(decodeURIComponent)
    if (kind === 'groups' && id !== undefined) return this.#command(id, body)
    if (kind === 'groups') return [200, { groups: this.fleet.groups }]
    if (kind === 'releases') return [200, { releases: [{ version: '0.3.0' }, { version: '0.2.0' }] }]
    if (kind === 'channels') return [200, this.fleet.channels()]
    if (kind === 'activity') return [200, { events: this.fleet.activity }]
    if (kind === 'timeline') {
      const [by = '', from = '', to = ''] = ['by', 'from', 'to'].map(name => query.get(name) ?? '')
      return [200, this.fleet.timeline(by, from, to)]
    }
    if (kind === 'machines' && id !== undefined) {
      const life = this.fleet.life(id)
      return life === undefined ? [404, { error: `no machine ${id}` }] : [200, life]
    }
    return kind === 'machines'
      ? [200, this.#list(query)]
      : [path === 'stream' ? 200 : 404, { error: 'nothing here' }]
  }

  #list(query: URLSearchParams) {
    const ask = (name: string) => query.get(name) ?? ''
    const search = ask('search').toLowerCase()
    const fitting = this.fleet.machines.filter(
      machine =>
        ['', machine.group].includes(ask('group')) &&
        ['', machine.state].includes(ask('state')) &&
        ['', machine.version].includes(ask('version')) &&
        ['', machine.reason?.code].includes(ask('reason')) &&
        (machine.name.toLowerCase().includes(search) || machine.id.includes(search)),
    )
    const [, down, key = 'name'] = /^(-?)(.*)$/.exec(ask('sort')) ?? []
    const rank = (machine: MachineRow) =>
      key === 'state' ? STATES.indexOf(machine.state) : machine[key as 'name' | 'version' | 'lastSeen']
    const sign = down === '-' ? -1 : 1
    fitting.sort((a, b) => sign * (rank(a) < rank(b) ? -1 : rank(a) > rank(b) ? 1 : 0))
    const from = Number(ask('after') || 0)
    const to = from + Math.min(1_000, Number(ask('limit') || 100))
    const machines = fitting.slice(from, to)
    return { machines, total: fitting.length, ...(to < fitting.length ? { after: `${to}` } : {}) }
  }

  #command(id: string, command: RolloutCommand): [number, unknown] {
    this.commands.push({ group: id, command })
    const group = this.fleet.groups.find(one => one.id === id)
    if (this.refusal !== undefined || group?.rollout === undefined)
      return [400, { error: this.refusal ?? 'no group' }]
    const states: Record<RolloutCommand['action'], Rollout['state']> = {
      pause: 'paused',
      resume: 'running',
      halt: 'halted',
      target: 'running',
    }
    const { why: _, ...rollout } = group.rollout
    group.rollout = { ...rollout, state: states[command.action] }
    if (command.action === 'target') group.rollout.version = command.version
    else if (command.why !== undefined) group.rollout.why = command.why
    this.emit('group', group)
    return [200, group]
  }

  #stream(response: ServerResponse): void {
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' })
    response.write(':\n\n')
    this.#streams.add(response)
    response.on('close', () => this.#streams.delete(response))
  }
}
