// An appd that answers from a list, with the real route for journals, and fleetctl in this process.

import { EventEmitter, once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { AppBody, InstanceBody, PlanBody, ServiceBody } from '#lib/apps/shapes.ts'
import type { Exchange } from '../../daemons/apps/api/host/exchange.ts'
import { type Entries, journalRoute } from '../../daemons/apps/api/host/journal.ts'
import { ApiServer } from '../../daemons/apps/api/host/server.ts'
import { Refusal } from '../../daemons/apps/api/refusal.ts'
import { runApps } from '../../daemons/fleetctl/apps/host/run.ts'
import { processIo } from '../../daemons/fleetctl/host/process.ts'
import { runProgram } from '../../daemons/fleetctl/program.ts'

/** An array is an answer in lines, a number an error's status, a promise a late answer. The last one is repeated. */
export type Answer = object | number
/** The connection is cut without an answer. */
export const LOST = 0

const COMPOSE = `#!/bin/sh
case "$*" in *version*) echo 2.26.1 ;; *) echo '{"name":"shop","services":{"web":{"image":"nginx"}}}' ;; esac`
const PATHS = ['/v1/apps', '/v1/apps/*', '/v1/apps/*/*', '/v1/uploads', '/v1/backups']

function nothingSeen() {
  return {
    out: '',
    err: '',
    ms: 0,
    asked: [] as string[],
    bodies: [] as Record<string, unknown>[],
    ran: [] as string[],
  }
}

/** `Script` is the machine `id1`. It reaches `id3`, and `id2` is away. */
export class Script {
  readonly folder: string
  /** The error of `/v1/traffic`, which is asked beside other questions, and so takes none of the list's answers. */
  trafficStatus = 404
  readonly #events = new EventEmitter()
  #answers: Answer[] = []
  #seen = nothingSeen()
  #journals = 0

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(t: { teardown(end: () => Promise<void>): void }): Promise<Script> {
    const folder = await mkdtemp(join(tmpdir(), 'apps-'))
    const script = new Script(folder)
    await writeFile(join(folder, 'docker'), COMPOSE, { mode: 0o700 })
    await writeFile(join(folder, 'compose.yaml'), 'services: {}\n')
    const peerOf = (name: string) => {
      if (name !== 'id3') throw new Refusal(503, `${name} is unreachable`)
      return { name, socketPath: join(folder, 'id3.sock') }
    }
    const scripted = ['GET', 'POST', 'DELETE'].flatMap(method =>
      PATHS.map(path => ({ method, path, answer: (exchange: Exchange) => script.#answer(exchange) })),
    )
    const refuse = () => Promise.reject(new Refusal(script.trafficStatus, `error ${script.trafficStatus}`))
    scripted.push({ method: 'GET', path: '/v1/traffic', answer: refuse })
    const [here, there] = ['id1', 'id3'].map(
      id => new ApiServer([journalRoute(id, peerOf, script.#journalOf(id)), ...scripted], () => {}),
    )
    await here!.listen({ path: join(folder, 'appd.sock') })
    await there!.listen({ path: join(folder, 'id3.sock') })
    t.teardown(async () => {
      await Promise.all([here!.close(0), there!.close(0)])
      await rm(folder, { recursive: true })
    })
    return script
  }

  /** Runs a command line. Its pauses take no time, and `ms` is their sum. */
  async run(line: string | string[], answers: Answer[]) {
    const seen = nothingSeen()
    this.#seen = seen
    this.#answers = answers
    const words = typeof line === 'string' ? line.split(' ') : line
    if (words[0] === 'deploy') words.push(join(this.folder, 'compose.yaml'))
    const status = await runProgram(words, {
      ...processIo(),
      env: { PATH: this.folder, FLEETCTL_ENDPOINT: `unix://${this.folder}/fleet.sock` },
      out: text => {
        seen.out += text
        this.#events.emit('change')
      },
      err: text => {
        seen.err += text
      },
      now: () => seen.ms,
      sleep: async ms => {
        seen.ms += ms
      },
      run: async (program, args) => seen.ran.push(program, ...args) && 7,
      makeFolderOf: async () => {},
      machineId: async () => 'id9',
      isTerminal: false,
      runApps,
    })
    return { status, ...seen }
  }

  /** Returns an answer that is given once the command has printed a text. */
  async after(text: string, answer: Answer): Promise<Answer> {
    do await once(this.#events, 'change')
    while (!this.#seen.out.includes(text))
    return answer
  }

  async journalsClosed(): Promise<void> {
    while (this.#journals > 0) await once(this.#events, 'change')
  }

  async #answer(exchange: Exchange): Promise<void> {
    const { request } = exchange
    this.#seen.asked.push(`${request.method} ${request.url}`)
    const body = (await buffer(request)).toString()
    if (body.startsWith('{')) this.#seen.bodies.push(JSON.parse(body))
    const answer = await (this.#answers.length > 1 ? this.#answers.shift() : this.#answers[0])
    if (answer === LOST) return void request.socket.destroy()
    if (typeof answer === 'number') throw new Refusal(answer, `error ${answer}`)
    await exchange.archive(
      (async function* () {
        for (const value of [answer].flat()) yield Buffer.from(`${JSON.stringify(value)}\n`)
      })(),
    )
  }

  #journalOf(id: string): Entries {
    const count = (change: number): void => {
      this.#journals += change
      this.#events.emit('change')
    }
    return {
      async *entries({ matches, from, follow, signal }) {
        count(1)
        for (const text of [`${from.last} of ${matches[0]!.split('=')[1]} on ${id}`, '\na\tb\x1b\u2028c'])
          yield { text: () => text }
        if (follow && !signal.aborted) await once(signal, 'abort')
        count(-1)
      },
    }
  }
}

/** An instance of `web`, on the machine of its number. */
export function instance(index: number, state: InstanceBody['state'], since = 2): InstanceBody {
  const machine = { id: `id${index}`, name: `core-0${index}`, ip: `10.0.0.${index}` }
  return { unit: `shop.web.r${since}@${index}.service`, index, since, state, machine }
}

/** A service that wants two instances of revision 2. */
export function web(instances: InstanceBody[], more: Partial<ServiceBody> = {}): ServiceBody {
  const ready = instances.filter(({ state }) => state === 'passed').length
  return {
    name: 'web',
    kind: 'service',
    image: 'nginx',
    since: 2,
    ready,
    wanted: 2,
    why: '',
    instances,
    ...more,
  }
}

/** The app `shop` on its way from revision 1 to 2. */
export function app(phase: AppBody['phase'], more: Partial<AppBody> = {}): AppBody {
  const numbers = { target: 2, good: phase === 'running' ? 2 : 1, before: 0, revisions: [1, 2] }
  const tag = JSON.stringify([phase, more])
  return {
    name: 'shop',
    tag,
    phase,
    ...numbers,
    touched: ['web', 'job'],
    waiting: '',
    services: [],
    ports: [],
    routes: [],
    ...more,
  }
}

/** The answer to a plan. */
export function plan(more: Partial<PlanBody> = {}): Answer {
  const changes = [{ sign: '~', name: 'web', detail: 'environment: A' }]
  const result = {
    app: 'shop',
    revision: 2,
    index: 41,
    changes,
    notes: [],
    refusals: [],
    images: { web: 'i' },
    seeds: [],
  }
  return [{ progress: '' }, { result: { ...result, ...more } }]
}
