// Servers that build their own updates from a mirror of the test's, and run an app.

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
import { eventually, siteFile } from '../servers/lib/steps.ts'
import { Balancer } from '../updates/balancer.ts'

export const URL = 'http://site.test/'
/** It prints the versions of the system and of its libssl. */
export const SYSTEM = `. /etc/os-release; echo $VERSION_ID $(jq -r '.packages[] | select(.name == "libssl3t64") | .versionInfo' /usr/share/orlop/sbom.spdx.json)`
const TOPIC = 'cluster'
/** An emulated machine builds for this long. */
const NIGHT_MS_MAX = 150 * 60_000
const LOOK_MS = 45_000
const SOAK = { stages: [1, 10_000].map(permyriad => ({ permyriad, soakMinutes: permyriad === 1 ? 2 : 0 })) }

/** Nights and checks for updates come every few minutes. */
function units(variables: Record<string, string>): string {
  const dropIn = (name: string, ...lines: string[]) =>
    `    - name: ${name}\n      drop-ins:\n        - name: 40-test.conf\n          content: ${JSON.stringify(`${lines.join('\n')}\n`)}\n`
  const often = (minutes: number) => [
    '[Timer]',
    'OnBootSec=',
    `OnBootSec=${minutes}min`,
    `OnUnitInactiveSec=${minutes}min`,
    'RandomizedDelaySec=0',
  ]
  const environment = Object.entries(variables).map(([name, value]) => `Environment=${name}=${value}`)
  return [
    // These are the times of `npm start`. Shorter ones take a good part of an emulated processor.
    'coreos:\n  etcd2:\n    heartbeat-interval: 300\n    election-timeout: 2000\n  units:\n',
    dropIn('orlop-builder.service', '[Service]', ...environment),
    dropIn('orlop-builder.timer', ...often(6)),
    dropIn('update-engine.timer', ...often(5)),
  ].join('')
}

/** `slowly` waits through a night, and through errors. `status` would take a good part of an emulated machine's processor. */
async function slowly<T>(what: string, find: () => Promise<T | undefined>): Promise<T> {
  for (const endAt = Date.now() + patience(NIGHT_MS_MAX); Date.now() < endAt; await pause(LOOK_MS)) {
    const found = await find().catch(() => undefined)
    if (found !== undefined) return found
  }
  throw new Error(`${what}: not in time`)
}

/** `openScene` returns when the cluster runs. `memoryMib` has a number for each server. */
export async function openScene(t: Test, memoryMib: number[], flags: string[]) {
  const site = await openSite(t)
  const debian = await MovingDebian.start(t)
  const ntfy = await Ntfy.start()
  t.teardown(() => ntfy.stop())
  const ann = await Operator.open(site, 'ann', await installPackage(t))
  Object.assign(ann.env, debian.variables())
  await ann.write({
    ...siteFile('hello', Math.min(2, memoryMib.length)),
    'cluster/user-data.yml':
      site.userData + units(debian.variables(`http://${await site.expose(debian.port)}`)),
    'cluster/image/keys/mirror.asc': debian.key.armored,
    'cluster/cluster.yml':
      'format: 1\nid: "00000000000000aa"\nvariant: default\nextensions: [ingress]\nbuilder: cluster\nwindow: any\nmachines: {}\n',
  })
  const servers: Server[] = []
  for (const mib of memoryMib)
    servers.push(await site.rent({ key: ann.user.publicKey, memoryMib: mib, cpus: mib / 1024, diskGib: 16 }))
  for (const server of servers) await server.untilLogin()
  const deploy = ['--deploy', 'compose.yaml', '--route', `${URL.slice(0, -1)}=web:80`]
  const created = await ann.said('create', ...servers.map(({ dest }) => dest), ...flags, ...deploy)
  await ann.said('fleetctl', 'alerts', '--to', `http://${await site.expose(ntfy.port)}/${TOPIC}`)
  const on = (index: number, command: string) => ann.ssh(`core@${servers[index]!.address}`, command)
  const group = (index: number, rest: string) =>
    on(
      index,
      `sudo curl -fsS -H @/var/lib/orlop/cluster/update-token http://${servers[index]!.address}:2386/api/v1/groups/stable${rest}`,
    )
  /** The half hour between the first machine and the others becomes two minutes. */
  const hurry = (index: number) => group(index, `/policy -X PATCH -d '${JSON.stringify(SOAK)}'`)
  await hurry(0)
  for (const server of servers)
    await eventually('the page', async () => (await site.visit(URL, server)).status === 200)
  const messages = async () => (await ntfy.messages(TOPIC)).map(({ message }) => message)
  return {
    ...{ site, debian, ann, servers, created, on, hurry, messages },
    /** Returns the first message that matches. */
    async told(pattern: RegExp) {
      const all = await ntfy.awaitMessage(TOPIC, pattern, patience(NIGHT_MS_MAX))
      const { message } = all.find(one => pattern.test(one.message))!
      console.log(`# message: ${message.replaceAll('\n', '\n#   ')}`)
      return message
    },
    reported: (what: string, index: number, holds: (report: Report) => boolean) =>
      slowly(what, async () => {
        const answer = await on(index, `curl -s 127.0.0.1:2379/v2/keys${REPORT_KEY}`)
        const report = decodeReport(jsonOf<{ node: { value: string } }>(answer)?.node?.value)
        return report !== undefined && holds(report) ? report : undefined
      }),
    halted: (index: number) =>
      slowly(
        'the halt',
        async () => JSON.parse(await group(index, '')).rollout?.state === 'halted' || undefined,
      ),
    balancer: () =>
      Balancer.start({
        alive: servers.map(({ name }) => name),
        portOf: (name, port) => servers.find(one => one.name === name)!.hostPort(port),
        lab: { orlop: { home: ann.user.home, until: eventually } },
      }),
  }
}
