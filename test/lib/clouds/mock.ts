import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'
import { SERVICES, type Server, TOKEN } from './services.ts'

type Answer = [status: number, body?: string]

export const WIRE_SERVER = '168.63.129.16'

/** `MockCloud` serves a cloud's metadata on the loopback address, and refuses what the real service would refuse. */
export class MockCloud {
  id: string
  server: Server
  port = 0
  /** The address at which it answers, if not the cloud's usual one. */
  host: string | undefined
  /** Each request, as `METHOD PATH`. */
  readonly asked: string[] = []
  /** The number of valid ready reports. */
  reports = 0
  /** Answers that replace the usual ones. */
  overrides: Record<string, string | object | undefined> = {}
  /** Sees each request first, and returns something truthy if it has dealt with it. */
  fault: ((path: string, response: ServerResponse) => unknown) | undefined
  /** The source port as the client chose it. The mock's own socket does not show that behind QEMU or in a user's test. */
  sourcePort: () => number | undefined = () => undefined
  #incarnation = 0

  constructor(id: string, server: Server) {
    this.id = id
    this.server = server
  }

  /** Listens until the test ends. */
  async listen(t: Test): Promise<this> {
    const server = createServer(async (request, response) => {
      const [, host = request.headers.host, path = ''] = /^(?:\/at\/([^/]+))?(.*)$/.exec(request.url!)!
      const body = await text(request).catch(() => '')
      this.asked.push(`${request.method} ${path}`)
      if (this.fault?.(path, response)) return
      const isWire = this.id === 'azure' && host === WIRE_SERVER
      if (!isWire && host !== (this.host ?? SERVICES[this.id]!.host ?? '169.254.169.254'))
        return void response.destroy()
      const [status, answer] = isWire ? this.#wire(request, path, body) : this.#answer(request, path, body)
      response.writeHead(status).end(answer)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close().closeAllConnections())
    this.port = (server.address() as AddressInfo).port
    return this
  }

  /** Turns the address of a service into a URL of this mock. */
  readonly reach = (base: string): string => `http://127.0.0.1:${this.port}/at/${new URL(base).host}/`

  #answer({ method, headers }: IncomingMessage, path: string, body: string): Answer {
    const { demands: [demanded, refusal] = [{}, 0], token, paths } = SERVICES[this.id]!
    const wantsJson = headers.accept === 'application/json'
    if (path === token?.[0])
      return method === 'PUT' && Number(headers[token[1]]) > 0
        ? [200, wantsJson ? `["${TOKEN}"]` : TOKEN]
        : [400]
    if (Object.entries(demanded).some(([name, value]) => headers[name] !== value)) return [refusal]
    if (this.id === 'scaleway' && method === 'PATCH' && path === '/state')
      return this.#report(
        headers['content-type'] === 'application/json' && body === '{"state_detail":"booted"}',
      )
    if (method !== 'GET') return [405]
    if (path.startsWith('/user_data') && (this.sourcePort() ?? 1024) >= 1024) return [403]
    const answer = { ...paths(this.server), ...this.overrides }[path]
    if (typeof answer !== 'object') return answer === undefined ? [404, 'not found'] : [200, answer]
    return this.id === 'akamai' && !wantsJson ? [406] : [200, JSON.stringify(answer)]
  }

  #wire({ method, headers }: IncomingMessage, path: string, body: string): Answer {
    if (headers['x-ms-version'] !== '2012-11-30' || !headers['x-ms-agent-name']) return [400]
    const [container, instance] = ['<ContainerId>c-1</ContainerId>', '<InstanceId>i-1._web</InstanceId>']
    if (method === 'GET' && path === '/machine/?comp=goalstate')
      return [
        200,
        `<GoalState>\r\n<Incarnation>${++this.#incarnation}</Incarnation><Container>${container}<RoleInstanceList>
<RoleInstance>${instance}<State>Started</State></RoleInstance></RoleInstanceList></Container></GoalState>`,
      ]
    if (method !== 'POST' || path !== '/machine/?comp=health') return [404]
    if (headers['content-length'] === undefined) return [411]
    const role = `<RoleInstanceList><Role>${instance}<Health><State>Ready</State></Health></Role></RoleInstanceList>`
    const goal = `<GoalStateIncarnation>${this.#incarnation}</GoalStateIncarnation>`
    return this.#report(body.endsWith(`<Health>${goal}<Container>${container}${role}</Container></Health>`))
  }

  #report(isValid: boolean): Answer {
    if (isValid) this.reports++
    return [isValid ? 200 : 400]
  }
}

/** A valid public key that nobody has the secret of. */
export function someKey(comment: string): string {
  const blob = Buffer.concat([Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0 '), Buffer.alloc(32, comment)])
  return `ssh-ed25519 ${blob.toString('base64')} ${comment}`
}
