// A cluster's folder whose machines can be logged in to: Debian's sshd, and behind it a real appd, fleet and etcd.

import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { AppCluster } from '../../apps/lib/cluster.ts'
import { Logins } from '../../apps/lib/sshd.ts'
import { findCompose } from '../../compat/lib/compose.ts'

const COMPOSE_FILE = `name: shop
services:
  web:
    image: shop:1
    deploy: {update_config: {monitor: 10ms}}
`

export interface Servers {
  cluster: AppCluster
  logins: Logins
  /** It has a Compose file and cluster/. */
  project: string
  /** That of a user with an empty home. */
  env: Record<string, string>
  /** Starts the sshd of a machine, counted from 1. */
  start(machine: number): Promise<void>
}

/** `openServers` returns when each machine's sshd listens, on 127.0.0.1, 127.0.0.2 and so on. */
export async function openServers(t: Test, machines: number): Promise<Servers> {
  const logins = await Logins.open(t)
  await logins.stop(1)
  const cluster = await AppCluster.open({ machines, images: ['shop:1'] })
  t.teardown(() => cluster.close())
  const start = (at: number) => logins.start(at, `${cluster.machines[at - 1]!.root}/run`)
  for (let at = 1; at <= machines; at++) await start(at)

  const [project, home] = [join(logins.folder, 'shop'), join(logins.folder, 'home')]
  for (const folder of [`${project}/cluster`, `${project}/.git`, home])
    await mkdir(folder, { recursive: true })
  const entries = cluster.machines.map(({ name, fleet }, at) => [
    name,
    {
      ssh: `ssh://root@127.0.0.${at + 1}:${logins.port}`,
      address: fleet.ip,
      disks: [{ size: 1 }],
      'machine-id': fleet.id,
    },
  ])
  const settings = {
    format: 1,
    id: '0123456789abcdef',
    variant: 'default',
    extensions: [],
    builder: 'here',
    'update-server': 'core-01',
    window: 'any',
    machines: Object.fromEntries(entries),
  }
  const hostKey = await readFile(`${logins.folder}/host.pub`, 'utf8')
  await writeFile(`${project}/cluster/cluster.yml`, JSON.stringify(settings))
  await writeFile(`${project}/cluster/known_hosts`, entries.map(([name]) => `${name} ${hostKey}`).join(''))
  await writeFile(`${project}/compose.yaml`, COMPOSE_FILE)
  const PATH = `${logins.folder}/here:${await findCompose()}:/usr/bin:/bin`
  return { cluster, logins, project, start, env: { PATH, HOME: home, TMPDIR: logins.env.TMPDIR! } }
}
