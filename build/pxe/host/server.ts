import { basename, dirname } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { describeFailure } from '#lib/errors.ts'
import { headerBlock } from '#lib/http/header.ts'
import { createServer } from '#lib/http/host/server.ts'
import { notFound, type Reply, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { printable } from '#lib/printable.ts'
import { answerFile } from '../../../update-engine/files/host/answer.ts'
import { fillSecret } from '../../vm/cluster/mesh.ts'
import { whyRefused } from '../guard.ts'
import { type Boot, type Caller, findProfile, type Profile } from '../machines.ts'
import { type Asked, routeOf } from '../route.ts'
import { firstScript, machineScript } from '../script.ts'
import type { Installed } from './installed.ts'
import type { Machines } from './read.ts'

export interface BootOptions {
  host: string
  port: number
  /** The host names that requests may use, beside addresses. See `whyRefused`. */
  names?: readonly string[]
  /** The name of the image, such as `orlop-0.1.0`. */
  image: string
  /** Its architecture. */
  arch?: Arch | undefined
  /** Paths of its files, all in one folder. */
  files: readonly string[]
  machines: Machines
  installed: Installed
  /** Gives what replaces `<secret>`. It is asked for each request, so that a new secret needs no restart. */
  secret?: (() => Promise<string>) | undefined
  /** Receives one line per event. */
  log(line: string): void
}

export interface BootServer {
  /** Without a slash at its end. */
  url: string
  close(): Promise<void>
}

/** More than a row of racks asks for at once. */
const LIMITS = { connectionsMax: 1024, bodyBytesMax: 64 * 1024, idleTimeoutMs: 60_000 }
const CLOSE_MS = 1000
const TEXT = headerBlock([
  ['Content-Type', 'text/plain; charset=utf-8'],
  ['Cache-Control', 'no-store'],
])
/** The accepted Host headers. The value is restricted because it ends up in scripts. */
const HOST = /^(?:[a-z0-9.-]+|\[[0-9a-f:]+\])(?::\d{1,5})?$/i

const STARTS: Record<Boot, string> = {
  diskless: 'starts from memory',
  install: 'starts to install itself',
  disk: 'starts from its disk',
}

/** Starts to answer machines that start from the network. */
export async function startBootServer(options: BootOptions): Promise<BootServer> {
  const server = createServer({
    limits: LIMITS,
    onRequest(request, response) {
      answer(options, request, response).catch((error: unknown) => fail(options, request, response, error))
    },
  })
  const bound = await server.listen({ host: options.host, port: options.port })
  const port = 'port' in bound ? bound.port : options.port
  return { url: urlOf(options.host, port), close: () => server.close(CLOSE_MS) }
}

/** Answers a request whose handler has thrown. The cause may name files of this host, so only the log gets it. */
function fail({ log }: BootOptions, request: Request, response: Response, error: unknown): void {
  log(printable(`${request.method} ${request.target} failed: ${describeFailure(error) ?? String(error)}`))
  const { status, headers, body } = textError(500, 'internal error; see the log of the boot server')
  try {
    response.end(status, headers, body)
  } catch {
    // A part of the answer has been sent.
    response.abort()
  }
}

function route(options: BootOptions, request: Request): Asked {
  const sender = { host: request.header('host'), origin: request.header('origin') }
  const refusal = whyRefused(sender, options.host, options.names ?? [])
  if (refusal !== undefined) {
    const header = sender.origin === undefined ? `Host: ${sender.host}` : `Origin: ${sender.origin}`
    options.log(printable(`${request.peer?.address ?? '?'} sent ${header}: ${refusal}`))
    return { kind: 'refused', reply: textError(403, refusal) }
  }
  const names = options.files.map(file => basename(file))
  return routeOf(request.method, request.decodedPath, request.query, names)
}

async function answer(options: BootOptions, request: Request, response: Response): Promise<void> {
  const asked = route(options, request)
  let reply: Reply | undefined
  if (asked.kind === 'refused') reply = asked.reply
  else if (asked.kind === 'first')
    reply = { status: 200, headers: TEXT, body: firstScript(baseOf(options, request)) }
  else if (asked.kind === 'file') reply = await sendFile(options, asked.name, request, response)
  else reply = await answerMachine(options, asked, request)
  if (reply !== undefined) response.end(reply.status, reply.headers, reply.body)
}

async function sendFile(
  { files, log }: BootOptions,
  name: string,
  request: Request,
  response: Response,
): Promise<Reply | undefined> {
  request.path = `/${name}`
  if ((await answerFile(dirname(files[0]!), request, response)) !== undefined) return undefined
  log(`${name} was requested but no longer exists: build it again`)
  return notFound()
}

async function answerMachine(
  options: BootOptions,
  { kind, caller }: { kind: 'script' | 'user-data' | 'installed'; caller: Caller },
  request: Request,
): Promise<Reply> {
  const { machines, installed, log } = options
  const found = findProfile(machines.profiles, caller)
  const who = `${caller.mac} at ${request.peer?.address ?? '?'}`
  if (found === undefined) {
    log(`${who} is not in machines.yml${caller.uuid === undefined ? '' : ` (uuid ${caller.uuid})`}`)
    return textError(404, 'this machine is not in machines.yml')
  }
  const name = found.hostname === undefined ? who : `${found.hostname} (${who})`
  if (kind === 'installed') return await noteInstalled(options, found, caller.mac, name)
  const isDone = found.boot === 'install' && (await installed.has(caller.mac))
  if (kind === 'user-data') {
    if (isDone) {
      log(`${name} is refused its user-data, because it is installed`)
      return textError(410, 'this machine is installed, and its user-data is no longer served')
    }
    const text = await userDataOf(options, found, caller)
    log(text === undefined ? `${name} asks for user-data and has none` : `${name} fetches its user-data`)
    return text === undefined ? notFound() : { status: 200, headers: TEXT, body: text }
  }
  const profile: Profile = isDone ? { ...found, boot: 'disk' } : found
  log(`${name} ${STARTS[profile.boot]}`)
  const place = { base: baseOf(options, request), image: options.image, arch: options.arch }
  return { status: 200, headers: TEXT, body: machineScript(profile, caller, place) }
}

async function userDataOf(
  { machines, secret }: BootOptions,
  profile: Profile,
  caller: Caller,
): Promise<string | undefined> {
  const text = machines.userData(profile, caller)
  return text === undefined || secret === undefined ? text : fillSecret(text, await secret())
}

async function noteInstalled(
  { installed, log }: BootOptions,
  { boot }: Profile,
  mac: string,
  name: string,
): Promise<Reply> {
  if (boot !== 'install') return textError(409, `this machine has boot: ${boot}, not install`)
  if (!(await installed.add(mac))) return textError(507, 'too many machines are recorded as installed')
  log(`${name} is installed, and starts from its disk from now on`)
  return { status: 200, headers: TEXT, body: '' }
}

/** Returns the address that the client used. Behind a tunnel or a router, it differs from the listening address. */
function baseOf({ host, port }: BootOptions, request: Request): string {
  const named = request.header('host')
  return named !== undefined && HOST.test(named) ? `http://${named}` : urlOf(host, port)
}

function urlOf(host: string, port: number): string {
  return host.includes(':') ? `http://[${host}]:${port}` : `http://${host}:${port}`
}
