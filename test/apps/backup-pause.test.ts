// The real worker and Debian's restic, for an app that has no snapshot. systemd and Docker are stand-ins.

import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import t, { type Test } from 'tap'
import { tagsOf } from '#lib/apps/backup/points.ts'
import type { Context } from '../../daemons/apps/backup/host/context.ts'
import { runWorker } from '../../daemons/apps/backup/host/work.ts'
import { Repository } from '../../daemons/apps/backup/restic/host/repository.ts'
import type { PointOrder } from '../../daemons/apps/backup/worker/orders.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { useEnvironment } from '../lib/environment.ts'
import { resticTools } from '../lib/offsite.ts'
import { patience } from '../lib/pace.ts'
import { installBackup, toolsBelow } from './lib/backups.ts'

t.setTimeout(patience(240_000))

/** An empty repository whose key is derived quickly. */
const EMPTY = JSON.parse(await readFile(`${import.meta.dirname}/../fixtures/restic-repository.json`, 'utf8'))
const { programs } = await resticTools()
const PICTURE = randomBytes(3_000_000)
const SLOW = { timeout: patience(200_000) }

/** The repository is away from the freeze to the thaw, and the app writes just before and just after them. */
async function home(t: Test) {
  const root = await temporaryFolder(t, tmpdir(), 'orlop-pause-')
  const [place, data] = [`${root}/place`, `${root}/data`]
  const key = JSON.stringify(EMPTY.key)
  for (const folder of [`${place}/keys`, `${data}/locks`]) await mkdir(folder, { recursive: true })
  await writeFile(`${place}/keys/${hash('sha256', key)}`, key)
  await writeFile(`${place}/config`, Buffer.from(EMPTY.config, 'base64'))
  await writeFile(`${data}/picture`, PICTURE)
  await writeFile(
    `${root}/on-freeze`,
    `mv ${place} ${place}.away; echo before >> ${data}/rows; rm -f ${data}/locks/*`,
  )
  await writeFile(`${root}/on-thaw`, `mv ${place}.away ${place}; echo after >> ${data}/rows`)
  useEnvironment(t, { ...process.env, ...(await installBackup(root, programs)) })
  const docker = createServer((_, response) =>
    response.end(JSON.stringify([{ Id: 'one', State: 'running', Names: ['/shop.db.r1.1'] }])),
  )
  await writeFile(`${root}/docker.pid`, '')
  await once(docker.listen(`${root}/docker.sock`), 'listening')
  t.teardown(() => docker.close())

  const env = { RESTIC_REPOSITORY: place, RESTIC_PASSWORD: 'password', RESTIC_CACHE_DIR: `${root}/cache` }
  const repository = new Repository({ place: 'off-site', env, options: [] })
  const context = { root, tools: toolsBelow(root), signal: new AbortController().signal } as Context
  let number = 0
  const point = async (more: Partial<PointOrder> = {}) => {
    const order = {
      ...{
        app: 'shop',
        access: repository.access,
        manifest: '{}',
        writers: ['db'],
        pauseMs: patience(60_000),
      },
      tags: tagsOf({ number: ++number, generation: 0, revision: 1, cause: 'timer' }),
      data: { 'volumes/db': data },
      stage: `${root}/stage`,
      ...more,
    }
    const dockerSocket = `${root}/docker.sock`
    return (await runWorker(context, 'points', { kind: 'points', dockerSocket, points: [order] }))[0]!
  }
  const rows = (id: string) => repository.text(['dump', id, '/volumes/db/rows'])
  /** `wrap` runs a line of shell before each restic. */
  const wrap = (line: string) =>
    writeFile(`${root}/bin/restic`, `#!/bin/sh\n${line}\nexec ${programs}/restic "$@"\n`, { mode: 0o700 })
  return { root, data, repository, point, rows, wrap }
}

t.test('the pause needs no repository, and its backup arrives whole after the thaw', SLOW, async t => {
  const { root, data, repository, point, rows } = await home(t)
  const first = await point()
  t.equal(await rows(first.id), 'before\n', first.error)
  // The folder `locks` is empty in the pause, as in the first backup, but in no backup that the cache has.
  await rm(`${root}/cache`, { recursive: true })
  await repository.run(['backup', '--no-cache', `${data}/rows`])
  await writeFile(`${data}/locks/one`, '')
  const second = await point()
  t.equal(await rows(second.id), 'before\nafter\nbefore\n', second.error)
  const third = await point({ parent: second.id })
  t.equal(await rows(third.id), 'before\nafter\nbefore\nafter\nbefore\n', third.error)

  t.strictSame(
    (await repository.wholePoints())!.map(({ id, bytes, diskBytes }) => [
      id,
      bytes > PICTURE.length,
      diskBytes! > 0,
    ]),
    [third, second, first].map(({ id }) => [id, true, true]),
  )
  await t.resolves(repository.run(['check', '--read-data']))
  t.strictSame([(await readdir(root)).includes('stage'), (await readdir(`${root}/cache`)).length], [false, 2])
})

t.test('a slow first pass is followed by one that needs no network', SLOW, async t => {
  const { root, point, rows, wrap } = await home(t)
  const pauseMs = patience(3_000)
  await wrap(
    `case "$*" in *backup*) echo pass >> ${root}/systemd.log;; esac; case "$*" in *--force*) sleep ${pauseMs / 1000};; esac`,
  )
  const made = await point({ pauseMs })
  t.equal(await rows(made.id), 'before\n', made.error)
  t.match(await readFile(`${root}/systemd.log`, 'utf8'), /^pass\npass\n.*freeze.*\npass\nsystemctl thaw/s)
})

t.test('no backup is made by an upload that only seems to succeed', SLOW, async t => {
  const { repository, point, wrap } = await home(t)
  await wrap('case "$*" in *" copy "*) exit 0;; esac')
  t.match(await point(), { error: 'backup 1 has not arrived at off-site', wasFrozen: true })
  t.strictSame(await repository.wholePoints(), [])
})
