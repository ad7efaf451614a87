// One GET of a route, sent to an instance as the proxy would send it.

import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { type IncomingHttpHeaders, request } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { connect, isIP, type Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import type { Head } from '#lib/apps/head.ts'
import type { Route } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { type Answer, routesToCompare, withAnswered } from '#lib/apps/status/answers.ts'
import { errorCode } from '#lib/errors.ts'

/** The heading of an error page often comes after its styles. */
const PAGE_BYTES_MAX = 64 * 1024
const PAGE_MS_MAX = 2_000
const NAME_MS_MAX = 1_000
/** A roll-out waits no longer for the old version. Its routes are then not judged. */
const OLD_MS_MAX = 10_000
/** As the proxy allows. */
const HEADER_BYTES_MAX = 64 * 1024

interface Response {
  status: number
  headers: IncomingHttpHeaders
  body: Readable
}

/** `askInstance` asks the instance at an address. It follows no redirect, and reads the page only of an error. */
export async function askInstance(address: string, route: Route, timeoutMs: number): Promise<Answer> {
  const host = route.host.replace(/^\*/, 'www')
  const place = { host: address, port: route.target }
  // As for the proxy, the mesh has already said who has the address.
  const tls = { rejectUnauthorized: false, ALPNProtocols: ['h2', 'http/1.1'] }
  const socket =
    route.protocol === 'https'
      ? connectTls({ ...place, ...tls, ...(isIP(host) === 0 && { servername: host }) })
      : connect(place)
  const ended = new Promise<never>((_, reject) => {
    socket.on('error', reject).on('close', () => reject(new Error('closed')))
  })
  ended.catch(() => {})
  let isLate = false
  const giveUp = (): void => {
    isLate = true
    socket.destroy()
  }
  let timer = setTimeout(giveUp, timeoutMs)
  try {
    const { status, headers, body } = await Promise.race([get(socket, host, route), ended])
    if (status < 500) return { kind: 'good', status }
    clearTimeout(timer)
    timer = setTimeout(giveUp, PAGE_MS_MAX)
    return { kind: 'error', status, page: isText(headers) ? await startOf(body) : '' }
  } catch (error) {
    const isRefused = errorCode(error) === 'ECONNREFUSED'
    const why = isRefused ? `port ${route.target} is closed` : 'the connection ends without one'
    return { kind: 'none', why: isLate ? `it is silent for ${timeoutMs / 1000} s` : why }
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}

/** `askRoute` asks one of the instances that the proxy would use. It returns undefined if there is none. */
export async function askRoute(
  nameServer: string,
  app: string,
  route: Route,
  timeoutMs: number,
): Promise<Answer | undefined> {
  if (nameServer === '') return undefined
  const resolver = new Resolver({ timeout: NAME_MS_MAX, tries: 2 })
  resolver.setServers([nameServer])
  const name = `${route.service}.${app}.cluster.internal`.toLowerCase()
  const [address] = await resolver.resolve4(name).catch(() => [])
  return address === undefined ? undefined : await askInstance(address, route, timeoutMs)
}

/**
 * `noteAnswers` adds to the head that begins a roll-out which routes answer well. They are asked now, because a job may
 * break the old version, and one that stops first is gone when the new one starts.
 */
export async function noteAnswers(nameServer: string, before: AppState, head: Head): Promise<Head> {
  if (before.head.phase !== 'preparing' || head.phase !== 'rolling') return head
  const routes = routesToCompare(before)
  const answers = await Promise.all(routes.map(route => askRoute(nameServer, before.name, route, OLD_MS_MAX)))
  return withAnswered(
    head,
    routes.filter((_, at) => answers[at]?.kind === 'good'),
  )
}

async function get(socket: Socket, host: string, { path, isPlain, protocol }: Route): Promise<Response> {
  await once(socket, protocol === 'https' ? 'secureConnect' : 'connect')
  const visitor = socket.localAddress ?? ''
  const headers = {
    accept: 'text/html,*/*',
    'user-agent': 'orlop-check',
    'x-forwarded-for': visitor,
    'x-forwarded-proto': isPlain ? 'http' : 'https',
    'x-real-ip': visitor,
  }
  const createConnection = (): Socket => socket
  return await new Promise((resolve, reject) => {
    if (protocol !== 'h2c' && (socket as TLSSocket).alpnProtocol !== 'h2') {
      const options = { path: path || '/', headers: { ...headers, host }, maxHeaderSize: HEADER_BYTES_MAX }
      request({ ...options, createConnection })
        .on('response', body => resolve({ status: body.statusCode!, headers: body.headers, body }))
        .on('error', reject)
        .end()
      return
    }
    const session = connectHttp2(`${protocol === 'h2c' ? 'http' : 'https'}://${host}`, { createConnection })
    const body = session.on('error', reject).request({ ...headers, ':path': path || '/', ':authority': host })
    body.on('response', headers => resolve({ status: headers[':status']!, headers, body }))
    body.on('error', reject).on('close', () => reject(new Error('closed')))
  })
}

function isText({ 'content-type': type = 'text/plain', 'content-encoding': encoding }: IncomingHttpHeaders) {
  return encoding === undefined && /^text\/|json|xml/i.test(type)
}

async function startOf(body: Readable): Promise<string> {
  let page = Buffer.alloc(0)
  try {
    for await (const chunk of body) {
      page = Buffer.concat([page, chunk])
      if (page.length >= PAGE_BYTES_MAX) break
    }
  } catch {
    // The status counts, also if the page breaks off.
  }
  return page.toString('utf8', 0, PAGE_BYTES_MAX)
}
