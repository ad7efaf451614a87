// Miniflux with PostgreSQL: roll-outs, and the life of its data.

import { join } from 'node:path'
import type { Test } from 'tap'
import type { AppBody } from '#lib/apps/shapes.ts'
import { type Lab, MACHINES } from './lab.ts'

const OWN = `services:
  miniflux:
    image: miniflux/miniflux
    restart: unless-stopped
    ports: ["8000:8080"]
    depends_on: {db: {condition: service_healthy}}
    environment:
      DATABASE_URL: postgres://miniflux:hush-hush@db/miniflux?sslmode=disable
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: hush-admin
  db:
    image: postgres:17
    environment: {POSTGRES_USER: miniflux, POSTGRES_PASSWORD: hush-hush}
    volumes: ["miniflux-db:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -U miniflux, interval: 20s, start_period: 5m}
volumes: {miniflux-db: }
`
const BROKEN =
  'services:\n  miniflux:\n    environment: {DATABASE_URL: "postgres://nobody@db/none?sslmode=disable"}\n'
/** With the folder of real projects, the file is the one that Miniflux publishes. */
const CASES = process.env.ORLOP_COMPOSE_CASES
const FILE = CASES === undefined ? 'reader.yaml' : join(CASES, 'miniflux+v2/contrib/docker-compose/basic.yml')
const DEPLOY = ['deploy', '--yes', '-p', 'reader', FILE]
const CONTAINERS = "docker ps --filter label=orlop.app=reader --format '{{.Names}} {{.ID}}'"

const sql = (lab: Lab, text: string): Promise<string> =>
  lab.said('exec', 'reader', 'db', 'psql', '-U', 'miniflux', '-Atc', text)
const db = ({ services }: AppBody) => services.find(({ name }) => name === 'db')!
const homeOf = async (lab: Lab): Promise<string> =>
  (await lab.until('reader', 'its home', () => true)).home!.name

async function deploy(t: Test, lab: Lab): Promise<void> {
  await lab.write({ 'reader.yaml': OWN, 'broken.yaml': BROKEN })
  const said = await lab.said(...DEPLOY, '--home', 'core-03')
  t.comment(said)
  t.match(said, /db: healthy on core-03, the home .*miniflux: healthy on .*reader runs revision 1\n$/s)
  const [health] = await lab.lines('curl -sS http://miniflux.reader.cluster.internal:8080/healthcheck', [
    'core-01',
  ])
  t.equal(health, 'OK')
  t.equal(await sql(lab, 'select username from users'), 'admin\n', 'Miniflux has written to PostgreSQL')
  await sql(lab, "create table notes as select 'kept' as note")
  const before = await lab.lines(CONTAINERS)
  t.equal(before.length, 2)
  t.equal(await lab.said(...DEPLOY), 'reader: nothing to do\n')
  t.strictSame(await lab.lines(CONTAINERS), before, 'a second deploy restarts nothing')
}

async function goBack(t: Test, lab: Lab): Promise<void> {
  const before = await lab.lines(CONTAINERS)
  const client = lab.start(...DEPLOY, 'broken.yaml')
  await lab.until('reader', 'the roll-out', ({ target }) => target === 2)
  process.kill(-client.child.pid!, 'SIGKILL')
  t.notMatch((await client.ended).out, /miniflux: failed/, 'the client died before the failure')
  const app = await lab.until('reader', 'the way back', ({ phase }) => phase === 'running')
  t.match(app, { good: 1, target: 1, failure: { revision: 2, service: 'miniflux' } })
  const said = await lab.said('apps', 'reader')
  t.comment(said)
  t.match(said, /miniflux: failed on core-0\d: it exited 3 times\. Its last lines:\n.*authentication failed/s)
  t.strictSame(await lab.lines(CONTAINERS), before, 'revision 1 ran all the while')
}

async function loseHome(t: Test, lab: Lab): Promise<void> {
  const home = await homeOf(lab)
  await lab.orlop.shown('halt', '--force', home)
  await lab.until('reader', 'the loss', app => app.home?.isUp === false)
  const said = await lab.said('apps', 'reader')
  t.comment(said)
  t.match(said, new RegExp(`db +0/1 .*waits for ${home}, which has its data`))
  const others = MACHINES.filter(name => name !== home)
  t.strictSame(
    await lab.lines('docker ps -aq --filter name=reader.db; docker volume ls -q', others),
    [],
    'it starts nowhere',
  )
  await lab.orlop.shown('up', ...lab.upFlags)
  await lab.until('reader', 'the database', app => db(app).ready === 1)
  t.equal(await sql(lab, 'select note from notes'), 'kept\n')
}

async function move(t: Test, lab: Lab): Promise<void> {
  const home = await homeOf(lab)
  t.match(await lab.run('export', '-o', 'reader.tar', 'reader'), {
    status: 1,
    err: /run npm run orlop -- stop reader first/,
  })
  await lab.said('stop', 'reader.db.r1@1.service')
  await lab.orlop.until(
    'the export',
    async () => (await lab.run('export', '-o', 'reader.tar', 'reader')).status === 0,
  )
  await lab.orlop.said(home, 'docker volume rm reader_miniflux-db')
  await lab.said('start', '--no-block', 'reader.db.r1@1.service')
  const missing = `volume reader_miniflux-db is missing on ${home}; put it back, or restore a backup`
  await lab.until('reader', 'the reason', app => db(app).why.endsWith(missing))
  t.comment(await lab.said('apps', 'reader'))
  t.strictSame(
    await lab.lines('docker volume ls -q --filter name=miniflux-db'),
    [],
    'a deleted volume is not recreated',
  )

  t.match(await lab.said('undeploy', '--yes', 'reader'), `reader is removed; its data stays on ${home}`)
  const said = await lab.said(...DEPLOY, '--home', 'core-02', '--restore', 'reader.tar')
  t.comment(said)
  t.match(said, /db: healthy on core-02, the home/)
  t.equal(await sql(lab, 'select note from notes'), 'kept\n', 'the rows are on another machine')
  t.equal(
    (await lab.said('undeploy', '--yes', '--delete-data', 'reader')).split('\n').at(-2),
    'reader is removed',
  )
  t.strictSame(await lab.lines('docker volume ls -q', ['core-02']), [])
}

export const READER_STEPS = [
  ['an unchanged file runs with PostgreSQL, and a second deploy restarts nothing', deploy],
  ['a broken deploy goes back by itself after its client is killed', goBack],
  ['the database waits for its home, and comes back with its rows', loseHome],
  ['a deleted volume is not recreated; export and restore move the rows', move],
] as const
