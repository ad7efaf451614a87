// The routes of a real appd that can lose data, on one cluster. daemon-long.test.ts has roll-outs and crashes.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import t from 'tap'
import { request } from '#lib/http/host/client.ts'
import { call, open } from '../../daemons/apps/api/host/call.ts'
import { until } from '../fleet/lib/live.ts'
import { projectOf, volume } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { AppCluster } from './lib/cluster.ts'

const PASSWORD = 'marked-7c1e'
/** With its facts in the request, a plan pulls no image. */
const images = { db: { reference: 'db:1', volumes: [], hasHealthCheck: true, startPeriodMs: 0 } }
const small = app => projectOf({ web: {} }, { app })
const shop = (name = 'db') =>
  projectOf({
    db: { volumes: [volume(name, '/data')], restart: 'no', deploy: { update_config: { monitor: '1ms' } } },
  })

t.setTimeout(patience(120_000))
const cluster = await AppCluster.open({ machines: 2, api: 3, images: ['db:1'] })
t.teardown(() => cluster.close())
const [one, two] = cluster.machines

t.test('bad requests get one line', async t => {
  const json = { 'Content-Type': 'application/json' }
  const ask = async (method, path, body, headers = json) => {
    const answer = await request({ url: `http://127.0.0.1:${one.port}${path}`, method, body, headers })
    const { error } = JSON.parse(answer.body.toString().trim().split('\n').at(-1))
    return `${error?.code} ${error?.message}`
  }
  const good = { project: small('a'), choices: { routes: {}, scale: {}, data: [] }, index: 0 }
  const plan = (more, verb = 'plan') =>
    ask('POST', `/v1/apps/a/${verb}`, JSON.stringify({ ...good, ...more }))
  t.match(await ask('GET', '/v2'), /^404 /)
  t.equal(await ask('PUT', '/v1/apps'), '405 use GET')
  t.match(await ask('GET', '/v1/apps/%zz'), /^400 /)
  t.match(await ask('GET', '/v1/apps/..%2Flease'), /^404 there is no such app/)
  t.match(await ask('POST', '/v1/apps/a/plan', '{}', {}), /^415 /)
  t.equal(await ask('POST', '/v1/apps/a/plan', `{"${PASSWORD}`), '400 the body is invalid JSON')
  t.match(await ask('POST', '/v1/apps/a/plan', ' '.repeat(17 << 20)), /^413 /)
  t.equal(await ask('POST', '/v1/apps/a/plan', 'null'), '400 the request has an invalid project')
  t.equal(await plan({ project: small('b') }), '400 the request has an invalid project')
  t.equal(await plan({ abandon: 'x' }), '400 the request has an invalid abandon')
  t.equal(await plan({ home: 1 }), '400 the request has an invalid home')
  t.equal(await plan({ seed: null }), '400 the request has an invalid seed')
  t.equal(await plan({ images: { web: {} } }), '400 the request has an invalid images')
  t.match(await plan({ choices: { ...good.choices, scale: { web: 'x' } } }), /^422 invalid --scale/)
  t.match(await plan({ start: 'restore', archive: 7 }), /^422 the archive/)
  t.equal(await plan({}, 'deploy'), '400 the request lacks the images of its plan')
  t.match(await plan({ index: 5 }, 'deploy'), /^409 /)
  t.match(await ask('POST', '/v1/site/a/delete', '{"made":1}'), /^400 /)
  t.match(await ask('POST', '/v1/uploads', 'no tar'.repeat(1 << 18)), /^422 /)
  t.match(await ask('POST', '/v1/units/a.web.r1@1.service/create', '{}'), /^403 /)
  t.strictSame(await cluster.ask('GET', '/v1/apps'), { apps: [], unreadable: [] })
  t.equal(cluster.log, '')
})

t.test(
  'data goes only by --delete-data, and never comes back empty',
  { timeout: patience(90_000) },
  async t => {
    const refusalsOf = async (project, more = {}) =>
      (await cluster.plan(project, { images, ...more })).refusals
    const phase = async () => (await cluster.ask('GET', '/v1/apps')).apps[0]?.phase
    const undeploy = async (query = '') => {
      await cluster.ask('DELETE', `/v1/apps/shop${query}`)
      await until(async () => (await phase()) !== 'removing')
    }
    cluster.down = ['core-03']
    t.match(await refusalsOf(shop()), [/cannot tell whether shop has data on core-03/])
    t.strictSame(await refusalsOf(small('stateless'), { images: { web: images.db } }), [])
    await cluster.deploy(shop(), { images, home: 'core-02' })
    t.strictSame(await refusalsOf(shop()), [], 'an app with a home waits for no other machine')
    cluster.down = []
    const db = two.docker.volumes.get('shop_db')
    const rows = () => readFile(`${db.Mountpoint}/rows`, 'utf8')
    await writeFile(`${db.Mountpoint}/rows`, 'three rows')
    for (const work of ['delete', 'leftovers', 'make'])
      await t.rejects(
        call(two.peer, `/v1/site/shop/${work}`, { number: 1, made: [] }),
        { status: 409 },
        `a late order to ${work}`,
      )
    await t.rejects(open(one.peer, 'GET', '/v1/apps/shop/export'), /services with data run/)
    await t.rejects(cluster.deploy(shop('renamed'), { images }), /--abandon shop_db/)

    await undeploy()
    t.strictSame([await phase(), [...two.docker.volumes.keys()]], ['removed', ['shop_db']])
    t.equal(await rows(), 'three rows')
    t.match(await refusalsOf(shop('renamed')), [/db had volume shop_db on \/data/])

    const etcd = await cluster.fleet.connect()
    t.teardown(() => etcd.close())
    const { key, value } = (await etcd.keys.get('/_orlop/apps/shop/head')).node
    await etcd.keys.delete(key)
    t.match(await refusalsOf(shop()), [/core-02 has data of shop, of which etcd has no record/])
    t.strictSame(await refusalsOf(shop(), { home: 'core-02' }), [])
    await etcd.keys.set(key, value)

    two.docker.volumes.delete('shop_db')
    const lost = await cluster.deploy(shop(), { images })
    t.strictSame([lost.phase, two.docker.volumes.size], ['failed', 0], 'a lost volume is not made again')
    two.docker.volumes.set('shop_db', db)
    // core-01 is a former home. While its ledger is damaged, the home keeps the data too.
    const [path, ledger] = [`${one.root}/srv/db.orlop-old-1`, `${one.root}/var/lib/apps/.ledgers/shop.json`]
    for (const folder of [path, dirname(ledger)]) await mkdir(folder, { recursive: true })
    await writeFile(ledger, '{')
    await undeploy('?data=delete')
    t.strictSame([await phase(), await rows()], ['removed', 'three rows'])
    const old = [{ path, generation: 1, isHeld: true }]
    await writeFile(ledger, JSON.stringify({ format: 1, created: [], external: [], old }))
    await undeploy('?data=delete')
    t.strictSame(await readdir(`${one.root}/srv`), [])
    t.strictSame([await phase(), two.docker.volumes.size], [undefined, 0])
  },
)
