/*
 * The routes of appd about the requests that the proxies have answered: docs/apps-ingress.md, "Requests and errors".
 *
 *   GET /v1/traffic        TrafficBody; it asks all machines
 *   GET /v1/site/traffic   SiteTraffic, of this machine's proxy
 */

export const TRAFFIC_PATH = '/v1/traffic'
export const MINUTES_KEPT = 60

export interface Counts {
  requests: number
  /** The answers with 5xx, also those of the proxy itself. */
  errors: number
  /** The sum of the times until the headers of each answer. */
  waitedMs: number
}

export interface Minute extends Counts {
  /** 0 is the present minute. Unlike a time, an age needs no agreement between clocks. */
  age: number
  /** Its errors have a known cause, such as maintenance or a service that is down. */
  isExplained?: boolean
}

export interface SiteTraffic {
  /** By `counterOf`, the minutes that had requests. */
  counters: Record<string, Minute[]>
}

export interface TrafficBody {
  /** By each app that has routes. */
  apps: Record<string, AppTraffic>
}

/** `AppTraffic` covers the last hour, on all machines. */
export interface AppTraffic {
  routes: RouteTraffic[]
  /** The machines whose requests are missing, because their appd does not answer. */
  silent?: string[]
  /** The machines whose release counts none. */
  older?: string[]
}

export interface RouteTraffic {
  /** Sorted. The proxy counts routes together if they differ only in host or path. */
  urls: string[]
  requests: number
  errors: number
  /** The mean time until the headers of an answer. Absent without requests. */
  latencyMs?: number
  /** It mostly answers 5xx, without a known cause. */
  isFailing?: boolean
}
