// States of a cluster that would take long to bring about.

import type { AppBody, ServiceBody } from '#lib/apps/shapes.ts'
import { nothingSeen, type Seen } from '../../daemons/fleetctl/dashboard/seen.ts'

export const HOSTILE = '<img src=x onerror="window.hacked=1">\x1b[31m\u202eevil'
export const HOSTILE_SHOWN = '<img src=x onerror="window.hacked=1">\\x1b[31m\\u202eevil'

/** `idOf` returns the ID of the machine at an index. */
export function idOf(at: number): string {
  return String(at).padStart(2, '0').repeat(16)
}

/** `seenOf` returns a healthy cluster without apps. */
export function seenOf(machines: number, prefix = 'core-'): Seen {
  const ids = Array.from({ length: machines }, (_, at) => idOf(at))
  const usage = { usedBytes: 1000 * 2 ** 30, totalBytes: 4000 * 2 ** 30 }
  const facts = { version: '0.1.0', memory: usage, disk: { ...usage, path: '/var' } }
  return {
    ...nothingSeen('203.0.113.7'),
    machines: ids.map((id, at) => ({ id, primaryIP: `192.168.100.${100 + at}` })),
    apps: { apps: [], unreadable: [] },
    listing: { names: Object.fromEntries(ids.map((id, at) => [id, `${prefix}${at}`])), lockHolders: [] },
    facts: new Map(ids.map(id => [id, { facts }])),
  }
}

/** `addUnit` adds a unit of no app, in a state such as `active/running`. */
export function addUnit(seen: Seen, name: string, at: number, state = 'active/running', reason = ''): void {
  const [systemdActiveState = '', systemdSubState = ''] = state.split('/')
  seen.units.push({ name, machineID: idOf(at), desiredState: 'launched' })
  seen.states.push({ name, machineID: idOf(at), systemdActiveState, systemdSubState, reason })
}

/** `serviceOf` returns a service with one passed instance on each of the first machines. */
export function serviceOf(app: string, name: string, count: number, prefix = 'core-'): ServiceBody {
  const instances = Array.from({ length: count }, (_, at) => ({
    unit: `${app}.${name}.r1@${at + 1}.service`,
    index: at + 1,
    since: 1,
    state: 'passed' as const,
    machine: { id: idOf(at), name: `${prefix}${at}`, ip: '' },
  }))
  return {
    name,
    kind: 'service',
    image: `${name}:1`,
    since: 1,
    ready: count,
    wanted: count,
    why: '',
    instances,
  }
}

/** `appOf` returns an app that runs revision 1. */
export function appOf(name: string, more: Partial<AppBody> = {}): AppBody {
  const head = { phase: 'running', target: 1, good: 1, before: 0, tag: '', waiting: '' } as const
  return {
    name,
    ...head,
    revisions: [1],
    touched: [],
    services: [serviceOf(name, 'web', 1)],
    ports: [],
    routes: [],
    ...more,
  }
}
