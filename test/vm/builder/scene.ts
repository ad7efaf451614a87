// Servers that build their own updates from a mirror of the test's, and run an app.

import { readFile } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import { decodeReport } from '#lib/fixes/codec.ts'
import { REPORT_KEY, type Report } from '#lib/fixes/report.ts'
import { jsonOf } from '../../../build/cluster/script.ts'
import { MovingDebian } from '../../lib/deb/moving.ts'
import { Ntfy } from '../../lib/ntfy.ts'
import { patience } from '../../lib/pace.ts'
import { installPackage, Operator, openSite } from '../servers/lib/operator.ts'
import type { Server } from '../servers/lib/server.ts'
import type { Site } from '../servers/lib/site.ts'
import { eventually, siteFile } from '../servers/lib/steps.ts'
import { Balancer } from '../updates/balancer.ts'
import { Schedule, scheduledUnits } from './schedule.ts'

export const URL = 'http://site.test/'
/** It prints the versions of the system and of its libssl. */
export const SYSTEM = `. /etc/os-release; echo $VERSION_ID $(jq -r '.packages[] | select(.name == "libssl3t64") | .versionInfo' /usr/share/orlop/sbom.spdx.json)`
/** Only the dead builder knew of `--quick`, and an emulated machine compresses fully for twenty minutes. */
export const QUICKEN = `sudo sed -i 's/"isQuick":false/"isQuick":true/' /var/lib/orlop-builder/cluster/builder.json`
/** A builder of this size does not rehearse, and need not swap. */
export const BUILDER_MIB = 3072
const TOPIC = 'cluster'
/** An emulated machine builds for this long. */
const NIGHT_MS_MAX = 150 * 60_000
/** A login takes seconds of an emulated processor, and a look at this host's files or servers next to nothing. */
const LOGIN_EACH_MS = 45_000
const LOOK_EACH_MS = 3_000
const SOAK = { stages: [1, 10_000].map(permyriad => ({ permyriad, soakMinutes: permyriad === 1 ? 1 : 0 })) }

function units(schedule: string, variables: Record<string, string>): string {
  const dropIns = scheduledUnits(schedule)
  for (const [name, value] of Object.entries(variables))
    dropIns['orlop-builder.service']!.push(`Environment=${name}=${value}`)
  const items = Object.entries(dropIns).map(
    ([name, lines]) =>
      `    - name: ${name}\n      drop-ins:\n        - name: 40-test.conf\n          content: ${JSON.stringify(`${lines.join('\n')}\n`)}\n`,
  )
  // These are the times of `npm start`. Shorter ones take a good part of an emulated processor.
  return `coreos:\n  etcd2:\n    heartbeat-interval: 300\n    election-timeout: 2000\n  units:\n${items.join('')}`
}

/** `askGroup` returns the command by which the builder asks its update server about the machines. */
function askGroup({ address }: Server, rest: string): string {
  return `sudo curl -fsS -H @/var/lib/orlop/cluster/update-token http://${address}:2386/api/v1/groups/stable${rest}`
}

/** `shortenSoak` returns the command by which the half hour between the first machine and the others becomes a minute. */
export function shortenSoak(builder: Server): string {
  return askGroup(builder, `/policy -X PATCH -d '${JSON.stringify(SOAK)}'`)
}

/** `slowly` waits through a night, and through errors. */
export async function slowly<T>(
  what: string,
  eachMs: number,
  find: () => Promise<T | undefined>,
): Promise<T> {
  let last: unknown
  for (const endAt = Date.now() + patience(NIGHT_MS_MAX); Date.now() < endAt; await pause(eachMs)) {
    const found = await find().catch(error => {
      last = error
    })
    if (found !== undefined) return found
  }
  throw new Error(`${what}: not in time; last error: ${last}`)
}

async function restartsOf(servers: readonly Server[]): Promise<number> {
  const consoles = await Promise.all(servers.map(({ consoleFile }) => readFile(consoleFile, 'latin1')))
  return consoles.join().split('reboot: Restarting system').length - 1
}

/** `rentServer` turns a server on that has a disk for building, and does not wait for its boot. */
export function rentServer(site: Site, { user }: Operator, memoryMib: number, cpus = 1): Promise<Server> {
  return site.rent({ key: user.publicKey, memoryMib, cpus, diskGib: 16 })
}

/**
 * `rentServers` returns when the servers run Debian. `memoryMib` has a number for each.
 *
 * @param cpus of each server that can build. A second one shortens a build, but makes all else dearer to emulate.
 */
export async function rentServers(t: Test, memoryMib: number[], cpus = 2) {
  const site = await openSite(t)
  const debian = await MovingDebian.start(t)
  const ntfy = await Ntfy.start()
  t.teardown(() => ntfy.close())
  const schedule = await Schedule.start(t)
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  Object.assign(ann.env, debian.variables())
  await ann.write({
    'cluster/user-data.yml':
      site.userData +
      units(await site.expose(schedule.port), debian.variables(`http://${await site.expose(debian.port)}`)),
    'cluster/image/keys/mirror.asc': debian.key.armored,
  })
  const servers: Server[] = []
  for (const mib of memoryMib) servers.push(await rentServer(site, ann, mib, mib > 1024 ? cpus : 1))
  for (const server of servers) await server.untilLogin()
  return { site, debian, ntfy, schedule, ann, servers }
}

/** `openScene` returns when the cluster runs. */
export async function openScene(t: Test, memoryMib: number[], flags: string[]) {
  const { site, debian, ntfy, schedule, ann, servers } = await rentServers(t, memoryMib)
  await ann.write({
    ...siteFile('hello', Math.min(2, memoryMib.length)),
    'cluster/cluster.yml':
      'format: 1\nid: "00000000000000aa"\nvariant: default\nextensions: [ingress]\nbuilder: cluster\nwindow: any\nmachines: {}\n',
  })
  const deploy = ['--deploy', 'compose.yaml', '--route', `${URL.slice(0, -1)}=web:80`]
  const created = await ann.said('create', ...servers.map(({ dest }) => dest), ...flags, ...deploy)
  await ann.said('fleetctl', 'alerts', '--yes', '--to', `http://${await site.expose(ntfy.port)}/${TOPIC}`)
  const on = (index: number, command: string) => ann.ssh(`core@${servers[index]!.address}`, command)
  const group = (index: number, rest: string) => on(index, askGroup(servers[index]!, rest))
  const hurry = (index: number) => on(index, shortenSoak(servers[index]!))
  await hurry(0)
  for (const server of servers)
    await eventually('the page', async () => (await site.visit(URL, server)).status === 200)
  const messages = async () => (await ntfy.messages(TOPIC)).map(({ message }) => message)
  return {
    ...{ site, debian, schedule, ann, servers, created, on, hurry, messages },
    /** Returns the first message that matches. */
    async told(pattern: RegExp) {
      const message = await slowly(`the message ${pattern}`, LOOK_EACH_MS, async () =>
        (await messages()).find(one => pattern.test(one)),
      )
      console.log(`# message: ${message.replaceAll('\n', '\n#   ')}`)
      return message
    },
    reported: (what: string, index: number, holds: (report: Report) => boolean) =>
      slowly(what, LOGIN_EACH_MS, async () => {
        const answer = await on(index, `curl -s 127.0.0.1:2379/v2/keys${REPORT_KEY}`)
        const report = decodeReport(jsonOf<{ node: { value: string } }>(answer)?.node?.value)
        return report !== undefined && holds(report) ? report : undefined
      }),
    /** Nobody logs in before a machine has restarted. */
    async halted(index: number) {
      const before = await restartsOf(servers)
      await slowly('a restart', LOOK_EACH_MS, async () => (await restartsOf(servers)) > before || undefined)
      const isHalted = async () => JSON.parse(await group(index, '')).rollout?.state === 'halted' || undefined
      await slowly('the halt', LOGIN_EACH_MS, isHalted)
    },
    balancer: () =>
      Balancer.start({
        alive: servers.map(({ name }) => name),
        portOf: (name, port) => servers.find(one => one.name === name)!.hostPort(port),
        lab: { orlop: { home: ann.user.home, until: eventually } },
      }),
  }
}
