/*
 * The routes of appd for drains and planned restarts (docs/protocols/apps-rollout.md, "Planned restarts").
 *
 *   GET    /v1/machines/ID/drain   DrainBody; it changes nothing
 *   POST   /v1/machines/ID/drain   lines to DrainBody, when the instances have left a drained machine
 *   GET    /v1/serving             ServingBody
 *   GET    /v1/site/ingress        ProxyBody
 *   GET    /v1/restart/work        RestartWorkBody; on the unix socket only, like the next three
 *   POST   /v1/restart/drain       RestartBody
 *   POST   /v1/restart/leave       lines to {}
 *   DELETE /v1/restart             {}
 */

/** `DrainedInstance` is an instance on the machine. Without a reason it is replaced elsewhere, the new one first. */
export interface DrainedInstance {
  unit: string
  app: string
  service: string
  index: number
  /** Why it cannot move. */
  stays?: string
  /** Why it must stop before its replacement starts. */
  stopsFirst?: string
}

export interface DrainBody {
  instances: DrainedInstance[]
}

export interface RestartBody {
  /** The services and roll-outs that the drain still waits for; `''` when the machine may go. */
  waiting: string
}

export interface RestartWorkBody {
  /** The jobs, restores and moves that a restart of this machine would cut off. */
  work: string[]
}

export interface ProxyBody {
  isInstalled: boolean
  /** `unknown` lasts until appd has read the apps from etcd. An older release leaves it out. */
  state?: 'unknown' | 'unneeded' | 'serves' | 'fails'
  /** With `fails`. */
  why?: string
  /** As in `ProxyReport`. */
  knowsRules?: boolean
  /** It orders the certificates of wildcards, and leaves DNS before a restart. */
  knowsDns?: boolean
}

export interface ServingBody {
  /** By `APP.SERVICE`. Instances that a person has stopped are not wanted. */
  services: Record<string, { ready: number; wanted: number }>
  proxy: ProxyBody
}
