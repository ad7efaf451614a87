import { hostname } from 'node:os'
import { Journal } from 'systemd-journald-ts'
import { APPD_PORT } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { tryTool } from '#lib/host/run.ts'
import { timeFactorOf } from '#lib/time/factor.ts'
import { withTimeFactor } from '#lib/time/host/factor.ts'
import type { Entries } from '../api/host/journal.ts'
import type { AddressOf } from '../api/host/sites.ts'
import type { BackupTools } from '../backup/host/context.ts'
import { SYSTEM_TOOLS } from '../backup/host/system.ts'
import type { DnsPlace } from '../dns/host/context.ts'
import type { ProxyPlace } from '../ingress/host/haproxy.ts'
import { lastLines } from './journal.ts'

const ROUND_MS = 60_000

/** `Surroundings` holds all that differs between a machine and a test. */
export interface Surroundings {
  /** Goes before each path; `''` on a machine. */
  root: string
  hostName: string
  /** The unit whose variables say how fleet reaches etcd; `''` to read only fleet.conf. */
  fleetUnit: string
  /** The unit whose variables may set the reboot window. Without it, only update.conf is read. */
  locksmithUnit?: string
  /** The command that pulls, saves and loads images. */
  docker: readonly string[]
  /** The interval of the chores. Without an app, the daemon exits when nobody has asked anything for this long. */
  roundMs: number
  addressOf: AddressOf
  proxy: ProxyPlace
  /** Without it, the machine lacks the extension backup. */
  backup?: BackupTools
  /** Absent on a machine. */
  dns?: DnsPlace | undefined
  lastLines: typeof lastLines
  journal: Entries
  log(line: string): void
}

/** `systemSurroundings` describes the machine on which the daemon runs. */
export function systemSurroundings(): Surroundings {
  const journal = new Journal()
  return {
    root: '',
    hostName: hostname(),
    fleetUnit: 'fleet.service',
    locksmithUnit: 'locksmithd.service',
    docker: ['docker'],
    roundMs: ROUND_MS,
    addressOf: host => ({ host, port: APPD_PORT }),
    proxy: {
      folder: '/run/ingress',
      nameServer: '169.254.53.53:53',
      addresses: ['0.0.0.0', '::'],
      webOffset: 0,
      timeFactor: timeFactorOf(withTimeFactor(process.env)),
      haproxy: '/usr/sbin/haproxy',
      uacme: '/usr/bin/uacme',
      hook: '/usr/lib/ingress/hook',
      master: '/run/haproxy/master.sock',
      async control(verb) {
        const { status } = await tryTool('systemctl', [verb, 'ingress.service'])
        if (status !== 0)
          throw new UserError(
            `ingress.service does not ${verb}`,
            `see fleetctl ssh ${thisMachine()} journalctl -u ingress`,
          )
      },
    },
    backup: SYSTEM_TOOLS,
    lastLines,
    journal: { entries: query => journal.entries(query), logs: journal },
    log: line => void process.stderr.write(`${line}\n`),
  }
}
