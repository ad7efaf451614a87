// MariaDB as the service `db` of `blog`, with a client that counts its acknowledged rows.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import type { Test } from 'tap'
import { tryTool } from '#lib/host/run.ts'
import { silent } from '#lib/progress.ts'
import { applicationRegistry } from '../../../build/vm/registry/host/applications.ts'
import { registryServer } from '../../../build/vm/registry/host/folder.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import type { Lab } from '../apps/lab.ts'
import { REGISTRY } from '../apps/registry.ts'
import { WORDPRESS_IMAGES } from '../apps/wordpress-images.ts'
import { ROOT } from '../lib/image.ts'
import type { KeptCluster } from '../lib/kept.ts'
import { PASSWORD, Writer } from './rows.ts'

export const MARIADB_SERVICE = {
  image: `${REGISTRY}/library/mariadb:11`,
  restart: 'always',
  environment: { MARIADB_DATABASE: 'notes', MARIADB_USER: 'writer', MARIADB_PASSWORD: PASSWORD },
  volumes: ['db:/var/lib/mysql'],
  healthcheck: { test: ['CMD', 'healthcheck.sh'], interval: '60s', timeout: '60s', start_period: '10m' },
  deploy: { update_config: { monitor: '1s' } },
}

/** The two accounts add up to 0, so half of a transaction shows. */
const DIALECT = {
  tables: `create table if not exists notes (id integer primary key, pad text);
create table if not exists accounts (id integer primary key, balance bigint); insert ignore into accounts values (1, 0), (2, 0);`,
  transaction: (id: number) => `begin; insert ignore into notes values (${id}, '${'y'.repeat(500)}');
update accounts set balance = balance - ${id} where id = 1; update accounts set balance = balance + ${id} where id = 2;
commit; select 'row ${id}';\n`,
}

/** `serveMariadb` gives machines a registry with its image. */
export async function serveMariadb(
  t: Test,
  lab: Lab,
  { tools, cache }: KeptCluster['laboratory'],
  machines: string[],
): Promise<void> {
  const images = WORDPRESS_IMAGES.filter(({ repository }) => repository === 'library/mariadb')
  const server = registryServer(
    await applicationRegistry(tools, { root: ROOT, cache, progress: silent }, undefined, images),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  for (const machine of machines) {
    lab.orlop.open(
      'ssh',
      machine,
      '--',
      '-N',
      '-o',
      'ControlPath=none',
      '-R',
      `${REGISTRY}:127.0.0.1:${(server.address() as AddressInfo).port}`,
    )
    await lab.orlop.until('the registry', async () =>
      (await lab.script(machine, `curl -si ${REGISTRY}/v2/`)).includes(' 200 '),
    )
  }
}

/** `openMariadb` reaches the service by its name, through a machine, wherever it runs. */
export async function openMariadb(lab: Lab, machine: string) {
  const port = await freePort()
  lab.orlop.open(
    'ssh',
    machine,
    '--',
    '-N',
    '-o',
    'ControlPath=none',
    '-L',
    `127.0.0.1:${port}:db.blog.cluster.internal:3306`,
  )
  const where = ['--no-defaults', '--skip-ssl', '--connect-timeout=30', '-h', '127.0.0.1', '-P', `${port}`]
  const flags = [...where, '-NBn', '-u', 'writer', `-p${PASSWORD}`, 'notes']
  const { file, args, env } = (await openOriginals('container-mariadb')).command('usr/bin/mariadb', flags)
  return {
    writer: (restMs: number) =>
      new Writer(() => spawn(file, args, { env, stdio: ['pipe', 'pipe', 'ignore'] }), restMs, DIALECT),
    /** Returns undefined while the database does not answer. */
    async ask(sql: string): Promise<string | undefined> {
      const { status, stdout } = await tryTool(file, [...args, '-e', sql], { env })
      return status === 0 ? `${stdout}`.trim() : undefined
    },
  }
}
