import { methodNotAllowed, notFound, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import type { V3Service } from '../member/service-v3.ts'
import { type ApiContext, send, TEXT_TYPE } from './context.ts'

/** The cluster counts as healthy if it agrees on a read within this time. */
const HEALTH_TIMEOUT_MS = 1000
const PROBE = /^\/(health|(livez|readyz)(\/.*)?)$/
const LIVEZ = /^\/livez(\/\w+)?$/
const CHECKS = {
  livez: ['serializable_read'],
  readyz: ['serializable_read', 'linearizable_read', 'data_corruption', 'non_learner'],
} as const

type Check = (typeof CHECKS.readyz)[number]

/** `isProbe` tells whether `Probes` answers a path. */
export function isProbe(path: string): boolean {
  return PROBE.test(path)
}

/** `isLiveness` tells whether a request asks only if this process works, which it may do without a quorum. */
export function isLiveness({ path, query }: Request): boolean {
  return LIVEZ.test(path) || (path === '/health' && new URLSearchParams(query).get('serializable') === 'true')
}

/** `Probes` answers `/health`, `/livez` and `/readyz` (docs/protocols/etcd-v3.md, "Health"). */
export class Probes {
  readonly #context: ApiContext
  readonly #v3: V3Service | undefined

  constructor(context: ApiContext, v3: V3Service | undefined) {
    this.#context = context
    this.#v3 = v3
  }

  /** @param path percent-decoded */
  answer(request: Request, path: string, response: Response, cors: string): void {
    const query = new URLSearchParams(request.query)
    if (request.method !== 'GET') send(response, cors, methodNotAllowed(['GET']))
    else if (path === '/health') this.#health(query, response, cors)
    else this.#checks(path, query, response, cors)
  }

  /** Scripts compare the whole body, so `reason` comes only with an alarm, which a cluster without v3 never has. */
  #health(query: URLSearchParams, response: Response, cors: string): void {
    const { service, traffic } = this.#context
    const excluded = query.getAll('exclude')
    const alarms = this.#v3?.store.alarms.map(({ alarm }) => alarm.toUpperCase()) ?? []
    const alarm = alarms.find(name => !excluded.includes(name))
    const reason = alarm === undefined ? '' : `,"reason":"ALARM ${alarm}"`
    const reply = (isHealthy: boolean): void => {
      traffic.health(isHealthy)
      if (isHealthy) response.end(200, cors + TEXT_TYPE, '{"health":"true"}')
      else send(response, cors, textError(503, `{"health":"false"${reason}}`))
    }
    if (alarm !== undefined || (service.isFull && !excluded.includes('NOSPACE'))) reply(false)
    else if (query.get('serializable') === 'true') reply(service.isDiskDown !== true)
    else if (service.leader === '') reply(false)
    else service.checkHealth(HEALTH_TIMEOUT_MS, response.guard(reply))
  }

  #checks(path: string, query: URLSearchParams, response: Response, cors: string): void {
    const all: readonly Check[] = path.startsWith('/livez') ? CHECKS.livez : CHECKS.readyz
    const slash = path.indexOf('/', 1)
    const asked = slash < 0 ? all : all.filter(name => name === path.slice(slash + 1))
    if (asked.length === 0) {
      send(response, cors, notFound())
      return
    }
    const checks = asked.filter(name => !query.getAll('exclude').includes(name))
    const reply = (agrees: boolean): void => {
      const faults = checks.map(name => this.#faultOf(name, agrees))
      const lines = faults
        .map((fault, at) =>
          fault === undefined ? `[+]${checks[at]} ok\n` : `[-]${checks[at]} failed: ${fault}\n`,
        )
        .join('')
      if (faults.some(fault => fault !== undefined)) send(response, cors, textError(503, lines))
      else response.end(200, cors + TEXT_TYPE, query.has('verbose') ? `${lines}ok\n` : 'ok\n')
    }
    if (!checks.includes('linearizable_read')) reply(true)
    else this.#context.service.checkHealth(HEALTH_TIMEOUT_MS, response.guard(reply))
  }

  /** @param agrees the cluster has confirmed a read */
  #faultOf(check: Check, agrees: boolean): string | undefined {
    const { service } = this.#context
    switch (check) {
      case 'serializable_read':
        return service.isDiskDown === true ? 'the disk of this member does not answer' : undefined
      case 'linearizable_read':
        if (agrees) return undefined
        return service.leader === '' ? 'etcdserver: no leader' : 'etcdserver: request timed out'
      case 'data_corruption':
        return this.#v3?.store.alarms.some(({ alarm }) => alarm === 'corrupt')
          ? 'alarm activated: CORRUPT'
          : undefined
      case 'non_learner':
        return this.#v3?.isLearner === true ? 'not supported for learner' : undefined
    }
  }
}
