// The machines' own timers start the nights and the checks for updates, and the test says when they are due.

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Test } from 'tap'
import { LOOPBACK } from '../servers/lib/uplink.ts'

/** `Schedule` spares the runs that find nothing, each of which takes minutes of an emulated processor. */
export class Schedule {
  #isNightDue = false
  #holdsChecks = false
  #night: PromiseWithResolvers<void> | undefined
  readonly #server = createServer(({ url }, response) => {
    const isDue = url === '/night' ? this.#isNightDue : !this.#holdsChecks
    if (url === '/night' && !isDue) this.#night?.resolve()
    if (url === '/night') this.#isNightDue = false
    response.writeHead(isDue ? 204 : 503).end()
  })

  static async start(t: Test): Promise<Schedule> {
    const schedule = new Schedule()
    await once(schedule.#server.listen(0, LOOPBACK), 'listening')
    t.teardown(() => void schedule.#server.close())
    return schedule
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Lets the builder run once. */
  allowNight(): void {
    this.#isNightDue = true
  }

  /** Lets the builder run once, and returns when its timer asks again, which it does after the run. */
  runNight(): Promise<void> {
    this.allowNight()
    this.#night = Promise.withResolvers()
    return this.#night.promise
  }

  /** No machine checks for updates until `event` has happened. */
  holdChecksUntil<T>(event: Promise<T>): Promise<T> {
    this.#holdsChecks = true
    return event.finally(() => (this.#holdsChecks = false))
  }
}

/** `scheduledUnits` returns the lines of a drop-in for each unit. Machines reach the schedule at `address`. */
export function scheduledUnits(address: string): Record<string, string[]> {
  const ask = (what: string) => [
    '[Service]',
    `ExecCondition=curl -fs --max-time 60 http://${address}/${what}`,
  ]
  const every = (time: string) => [
    ...['[Timer]', 'OnBootSec=', 'OnBootSec=3min', `OnUnitInactiveSec=${time}`],
    ...['RandomizedDelaySec=0', 'AccuracySec=1s'],
  ]
  return {
    'orlop-builder.timer': every('1min'),
    'orlop-builder.service': ask('night'),
    'update-engine.timer': every('150s'),
    'update-engine-check.service': [...ask('check'), 'PrivateNetwork=no', 'RestrictAddressFamilies=AF_INET'],
  }
}
