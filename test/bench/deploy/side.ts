import type { Stage } from './stages.ts'

export const APP = 'bench'

/** `Stack` is one version of the app. Without `isTuned` its file has no `update_config`, so each side uses its defaults. */
export interface Stack {
  version: string
  replicas: number
  isTuned: boolean
}

/** `Side` is Orlop or Swarm, as a user's computer drives it. Each command returns when its client says that it is done. */
export interface Side {
  readonly name: 'Orlop' | 'Swarm'
  /** The port that it publishes on every machine. */
  readonly port: 80 | 8000
  deploy(): Promise<void>
  rollback(): Promise<void>
  remove(): Promise<void>
  /** Returns the machine that leads, which may take moving some roles there. */
  leader(): Promise<string>
  /** Waits until all three machines are members again. */
  untilWhole(): Promise<void>
  /** Splits the time of a rolling update. `servedAt` has each container's first answer, by its host name. */
  stages?(beganAt: number, endedAt: number, servedAt: ReadonlyMap<string, number>): Promise<Stage[]>
}

/** `composeOf` returns the file that both sides get. Each replica answers with its version and host name. */
export function composeOf({ version, replicas, isTuned }: Stack, port: number): string {
  const pace = { order: 'start-first', parallelism: 1, monitor: '10s' }
  const web = {
    image: 'busybox',
    init: true,
    command: ['sh', '-c', 'echo $$V $$HOSTNAME > /tmp/index.html; exec httpd -f -p 8080 -h /tmp'],
    environment: { V: version },
    ports: [`${port}:8080`],
    deploy: { replicas, ...(isTuned && { update_config: pace, rollback_config: pace }) },
  }
  return JSON.stringify({ services: { web } })
}
