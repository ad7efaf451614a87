// A Docker 26 without containers: its API on a socket, and `docker pull`, `save` and `load`.
// The test plays the part of the processes.

import { hash } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { pack } from 'tar-stream'
import type { ContainerRequest, ContainerState, PullEvent } from '../../../daemons/apps/docker/shapes.ts'
import { answerExec } from './execs.ts'
import { type Answer, FakeImages, refusal } from './images.ts'
import { FakeLayers } from './layers.ts'

type Strings = Record<string, string>
type Body = ContainerRequest & Record<string, unknown>

export interface FakeContainer {
  Id: string
  imageId: string
  Created: number
  request: Body
  State: ContainerState
  networks: string[]
}

/** The command hands its arguments and its input to the fake, and prints the answer. */
const COMMAND = `
const [socketPath, ...args] = process.argv.slice(1)
const path = '/command?' + new URLSearchParams({ args: JSON.stringify(args) })
const call = require('node:http').request({ socketPath, method: 'POST', path }, answer => {
  require('node:stream/consumers').json(answer).then(({ out = '', message }) => {
    process.stdout.write(out, args[0] === 'save' ? 'base64' : 'utf8')
    if (message) console.error(message)
    process.exitCode = message ? 1 : 0
  })
})
args[0] === 'load' ? process.stdin.pipe(call) : call.end()`

const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/
const hasLabel = (labels: Strings, wanted: string) =>
  Object.entries(labels).some(([key, value]) => wanted === key || wanted === `${key}=${value}`)

/** `FakeDocker` emits `request` with `METHOD PATH` after each answer. */
export class FakeDocker extends EventEmitter {
  readonly socketPath: string
  readonly command: string[]
  readonly store: FakeImages = new FakeImages(
    id => this.containers.values().find(one => one.imageId === id)?.Id,
  )
  readonly registry = this.store.registry
  readonly images = this.store.byName
  readonly pulls = this.store.pulls
  readonly layers = new FakeLayers(this.store)
  /** The arguments of each run of the command. */
  readonly commands: string[][] = []
  readonly containers = new Map<string, FakeContainer>()
  readonly networks = new Map<string, { Id: string; Name: string; Labels: Strings }>()
  readonly volumes = new Map<
    string,
    { Mountpoint: string; Labels: Strings | null; Options: Strings | null }
  >()
  /** The commands that were made for running containers. */
  readonly execs: { container: string; Cmd: string[] }[] = []
  /** `NAME SIGNAL` for each signal. */
  readonly signals: string[] = []
  /** The files that every image has, by path. */
  readonly files = new Map<string, string>()
  networksMax = 28
  /** A test can hold or refuse a request with this. */
  before: (request: string) => Promise<Answer | undefined> | Answer | undefined = () => undefined
  /** It plays the process of a container that was started by the API, and not by a unit. */
  onStart = (name: string): void => this.setHealth(name, 'healthy')
  readonly #root: string
  readonly #followers = new Set<ServerResponse>()
  #ids = 0
  readonly #server = createServer(async (request, response) => {
    if (request.url!.startsWith('/v1.45/events?')) return this.#follow(response)
    const [status, body] = await this.#answer(request)
    if (Buffer.isBuffer(body)) return void response.end(body)
    const isStream = status === 200 && request.url!.includes('/images/create?')
    const text = isStream
      ? (body as object[]).map(one => `${JSON.stringify(one)}\r\n`).join('')
      : JSON.stringify(body)
    response.writeHead(status, { 'Content-Type': 'application/json' }).end(text)
    this.emit('request', `${request.method} ${request.url}`)
  })

  private constructor(root: string) {
    super()
    this.#root = root
    this.socketPath = `${root}/run/docker.sock`
    this.command = [process.execPath, '-e', COMMAND, '--', this.socketPath]
  }

  static async open(root: string): Promise<FakeDocker> {
    const docker = new FakeDocker(root)
    mkdirSync(`${root}/run`, { recursive: true })
    writeFileSync(`${root}/run/docker.pid`, '1')
    await once(docker.#server.listen(docker.socketPath), 'listening')
    return docker
  }

  async close(): Promise<void> {
    rmSync(`${this.#root}/run/docker.pid`, { force: true })
    this.#server.closeAllConnections()
    await new Promise(resolve => this.#server.close(resolve))
  }

  /** Starts a container as `docker start` would. Its address is 127.0.0.1. */
  start(name: string, Pid = 100): void {
    const { State, request, networks, imageId } = this.containers.get(name)!
    const missing = networks.find(network => !this.networks.has(network))
    if (missing !== undefined) throw new Error(`network ${missing} not found`)
    const image = this.store.find(imageId)
    const test = (request.Healthcheck as { Test?: string[] })?.Test ?? image?.Config?.Healthcheck?.Test
    Object.assign(State, { Status: 'running', Pid })
    if ((test?.[0] ?? 'NONE') !== 'NONE') State.Health = { Status: 'starting', Log: [] }
    this.tell(name, 'start')
  }

  end(name: string, ExitCode: number): void {
    const { State } = this.containers.get(name)!
    Object.assign(State, { Status: 'exited', Pid: 0, ExitCode })
    if (State.Health) State.Health.Status = 'unhealthy'
    this.tell(name, 'die', { exitCode: String(ExitCode) })
  }

  setHealth(name: string, Status: 'starting' | 'healthy' | 'unhealthy', Output = ''): void {
    this.containers.get(name)!.State.Health = { Status, Log: [{ Output }] }
    this.tell(name, `health_status: ${Status}`)
  }

  /** Ends a container that has no handler for SIGTERM, as `docker stop` would. */
  stop(name: string): void {
    this.signals.push(`${name} SIGTERM`)
    this.tell(name, 'kill', { signal: '15' })
    this.end(name, 143)
  }

  /** Sends an event about a container. */
  tell(name: string, Action: string, more: Strings = {}): void {
    const Actor = { ID: this.containers.get(name)!.Id, Attributes: { name, ...more } }
    const line = `${JSON.stringify({ Type: 'container', Action, Actor, time: Math.floor(Date.now() / 1000) })}\n`
    for (const follower of this.#followers) follower.write(line)
    this.emit(Action, name)
  }

  #follow(response: ServerResponse): void {
    response.flushHeaders()
    this.#followers.add(response.on('close', () => this.#followers.delete(response)))
  }

  async #archive(path: string): Promise<Answer> {
    const content = this.files.get(path)
    if (content === undefined) return refusal(404, `Could not find the file ${path} in container`)
    const tar = pack()
    tar.entry({ name: path.split('/').at(-1)! }, content)
    tar.finalize()
    return [200, await buffer(tar)]
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const bytes = await buffer(request).catch(() => Buffer.alloc(0))
    const sent = `${bytes}`
    const { pathname, searchParams: query } = new URL(request.url!, 'http://docker')
    const line = `${request.method} ${decodeURIComponent(pathname).replace(/^\/v1\.45\//, '/')}`
    const planted = await this.before(line)
    if (planted !== undefined) return planted
    if (pathname === '/command') return await this.#command(JSON.parse(query.get('args')!), bytes)
    if (!pathname.startsWith('/v1.45/')) return refusal(400, 'the fake speaks version 1.45 only')
    if (sent !== '' && request.headers['content-type'] !== 'application/json')
      return refusal(400, "unsupported Content-Type header: must be 'application/json'")
    const body = JSON.parse(sent || '{}')
    if (line === 'POST /auth') return this.store.checkLogin(body)
    const login = request.headers['x-registry-auth'] as string | undefined
    if (line === 'POST /images/create') return this.store.pullByApi(query, login)
    if (line.startsWith('GET /distribution/')) return this.store.lookUp(line, login)
    if (/^\w+ \/images\//.test(line)) return this.store.answer(line, query)
    const [, kind, name = '', verb = ''] = line.split('/')
    const call = `${request.method} ${verb}`.trim()
    if (kind === 'containers' && call === 'GET archive') return await this.#archive(query.get('path')!)
    if (kind === 'exec') return answerExec(call, this.execs[Number(name)]!.Cmd)
    if (kind === 'containers') return this.#container(call, name, query, body)
    if (kind === 'networks') return this.#network(call, name, body)
    return kind === 'volumes' ? this.#volume(call, name, body) : refusal(404, 'page not found')
  }

  async #command(args: string[], input: Buffer): Promise<Answer> {
    this.commands.push(args)
    try {
      if (args[0] === 'save') return [200, { out: (await this.layers.save(args.at(-1)!)).toString('base64') }]
      return args[0] === 'load' ? [200, await this.layers.load(input)] : this.#pull(args)
    } catch (error) {
      return refusal(500, (error as Error).message)
    }
  }

  #pull([verb, dashes, name = '', ...rest]: string[]): Answer {
    if (verb !== 'pull' || dashes !== '--' || rest.length > 0) return refusal(400, 'unknown command')
    const [status, body] = this.store.pull(name)
    if (status !== 200)
      return refusal(status, `Error response from daemon: ${(body as { message: string }).message}`)
    const lines = (body as PullEvent[]).map(({ id, status }) =>
      id === undefined ? status : `${id}: ${status}`,
    )
    return [200, { out: `${[...lines, name].join('\n')}\n` }]
  }

  #container(call: string, asked: string, query: URLSearchParams, body: Body): Answer {
    if (call === 'POST' && asked === 'create') return this.#create(query.get('name') ?? '', body)
    if (call === 'GET' && asked === 'json') {
      const labels: string[] = JSON.parse(query.get('filters') ?? '{}').label ?? []
      const listed = [...this.containers]
        .filter(([, { State }]) => query.has('all') || State.Status === 'running')
        .filter(([, { request }]) => labels.every(label => hasLabel(request.Labels ?? {}, label)))
      return [
        200,
        listed.map(([name, { Id, State, Created, request }]) => ({
          Id,
          Labels: request.Labels,
          Names: [`/${name}`],
          State: State.Status,
          Created,
        })),
      ]
    }
    const found = [...this.containers].find(([name, { Id }]) => asked === name || asked === Id)
    if (found === undefined) return refusal(404, `No such container: ${asked}`)
    const [name, { Id, State, request, networks }] = found
    const isRunning = State.Status === 'running'
    if (call === 'GET json') {
      const Networks = Object.fromEntries(
        networks.map(one => [one, { IPAddress: isRunning ? '127.0.0.1' : '' }]),
      )
      const HostConfig = { NetworkMode: 'default', ...request.HostConfig }
      return [200, { Id, State, Config: request, HostConfig, NetworkSettings: { Networks } }]
    }
    if (call === 'POST exec')
      return isRunning
        ? [
            201,
            { Id: `${this.execs.push({ container: name, ...(body as unknown as { Cmd: string[] }) }) - 1}` },
          ]
        : refusal(409, `container ${Id} is not running`)
    if (call === 'POST start') {
      this.start(name)
      this.onStart(name)
      return [204]
    }
    if (call === 'POST stop') {
      if (!isRunning) return [304]
      this.stop(name)
      return [204]
    }
    if (call === 'POST kill') {
      if (!isRunning) return refusal(409, `container ${Id} is not running`)
      this.signals.push(`${name} ${query.get('signal') ?? 'SIGKILL'}`)
      return [204]
    }
    if (call !== 'DELETE') return refusal(404, 'page not found')
    if (isRunning && !query.has('force')) return refusal(409, 'container is running')
    if (isRunning) this.end(name, 137)
    this.containers.delete(name)
    return [204]
  }

  #create(name: string, request: Body): Answer {
    if (!NAME.test(name)) return refusal(400, `Invalid container name (${name})`)
    const image = this.store.find(String(request.Image))
    if (image === undefined) return refusal(404, `No such image: ${request.Image}`)
    if (this.containers.has(name))
      return refusal(409, `Conflict. The container name "/${name}" is already in use`)
    const lacking = request.HostConfig?.Mounts?.find(
      ({ Type, Source }) => Type === 'bind' && !existsSync(this.#root + Source),
    )
    if (lacking !== undefined)
      return refusal(
        400,
        `invalid mount config for type "bind": bind source path does not exist: ${lacking.Source}`,
      )
    // Docker makes a missing volume without a word.
    for (const { Type, Source } of request.HostConfig?.Mounts ?? [])
      if (Type === 'volume' && Source) this.#volume('POST', 'create', { Name: Source })
    const names = [
      request.HostConfig?.NetworkMode,
      ...Object.keys(request.NetworkingConfig?.EndpointsConfig ?? {}),
    ]
    const networks = [...new Set(names)].filter(one => one !== undefined && one !== 'host' && one !== 'none')
    const State: ContainerState = { Status: 'created', Pid: 0, ExitCode: 0, OOMKilled: false, Error: '' }
    const Id = this.#newId()
    this.containers.set(name, {
      Id,
      imageId: image.Id,
      Created: Math.floor(Date.now() / 1000),
      request,
      State,
      networks: networks as string[],
    })
    return [201, { Id, Warnings: [] }]
  }

  #network(call: string, asked: string, body: { Name: string; Labels?: Strings }): Answer {
    if (call === 'GET' && asked === '') return [200, [...this.networks.values()]]
    if (call === 'POST' && asked === 'create') {
      const { Name, Labels = {} } = body
      if (['bridge', 'host', 'none', 'default'].includes(Name))
        return refusal(403, `operation is not permitted on predefined ${Name} network`)
      if (this.networks.has(Name)) return refusal(409, `network with name ${Name} already exists`)
      if (this.networks.size >= this.networksMax)
        return refusal(
          404,
          'could not find an available, non-overlapping IPv4 address pool among the defaults to assign to the network',
        )
      this.networks.set(Name, { Id: this.#newId(), Name, Labels })
      return [201, { Id: this.networks.get(Name)!.Id, Warning: '' }]
    }
    const network = [...this.networks.values()].find(({ Id, Name }) => asked === Id || asked === Name)
    if (network === undefined) return refusal(404, `network ${asked} not found`)
    if (call !== 'DELETE') return refusal(404, 'page not found')
    const users = this.containers.values().filter(({ networks }) => networks.includes(network.Name))
    if (users.some(({ State }) => State.Status === 'running'))
      return refusal(403, `error while removing network: network ${network.Name} has active endpoints`)
    this.networks.delete(network.Name)
    return [204]
  }

  #volume(
    call: string,
    name: string,
    body: { Name: string; Labels?: Strings; DriverOpts?: Strings },
  ): Answer {
    if (call === 'POST' && name === 'create') {
      const { Name, Labels = null, DriverOpts: Options = null } = body
      if (!NAME.test(Name)) return refusal(400, `create ${Name}: includes invalid characters`)
      const Mountpoint = `${this.#root}/var/lib/docker/volumes/${Name}/_data`
      mkdirSync(Mountpoint, { recursive: true })
      if (!this.volumes.has(Name)) this.volumes.set(Name, { Mountpoint, Labels, Options })
      return [201, this.volumes.get(Name)]
    }
    if (!this.volumes.has(name)) return refusal(404, `get ${name}: no such volume`)
    if (call === 'GET') return [200, this.volumes.get(name)]
    if (call !== 'DELETE') return refusal(404, 'page not found')
    const mounts = this.containers.values().flatMap(({ request }) => request.HostConfig?.Mounts ?? [])
    if (mounts.some(({ Source }) => Source === name)) return refusal(409, `remove ${name}: volume is in use`)
    rmSync(`${this.#root}/var/lib/docker/volumes/${name}`, { recursive: true, force: true })
    this.volumes.delete(name)
    return [204]
  }

  #newId(): string {
    return hash('sha256', `${this.#root} ${this.#ids++}`)
  }
}
