// The fence's script, the files that appd writes for it, and the start of a container behind it.

import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { ApiServer } from '../../daemons/apps/api/host/server.ts'
import { whilePaused } from '../../daemons/apps/backup/worker/host/pause.ts'
import { main as appctl } from '../../daemons/apps/ctl/main.ts'
import { SystemFence } from '../../daemons/apps/failover/host/fence.ts'
import { openFailover } from '../../daemons/apps/failover/host/parts.ts'
import { until } from '../fleet/lib/live.ts'
import { revisionOf, volume } from '../lib/apps/revisions.ts'
import { Cgroup, startFence } from './lib/fence.ts'
import { openMachine } from './units-machine.ts'

const [DB, WEB, LATE] = ['d', 'e', 'f'].map(digit => digit.repeat(64))
const ON = { id: 'c', name: 'core-03', ip: '192.0.2.3' }

async function open(t, { hasRtc = true } = {}) {
  const root = await mkdtemp(join(tmpdir(), 'orlop-fence-'))
  for (const folder of ['proc', 'sys/class/rtc/rtc0']) await mkdir(`${root}/${folder}`, { recursive: true })
  const put = (path, text) => writeFile(`${root}/new`, text).then(() => rename(`${root}/new`, root + path))
  const setClocks = async (uptime: number, rtc = uptime) => {
    if (hasRtc) await put('/sys/class/rtc/rtc0/since_epoch', `${1_800_000_000 + Math.floor(rtc)}\n`)
    await put('/proc/uptime', `${uptime.toFixed(2)} 0.00\n`)
  }
  await setClocks(100)
  const listed = [
    { Id: DB, Labels: { 'orlop.generation': '0' } },
    { Id: WEB, Labels: {} },
  ]
  const options = {
    root,
    minuteMs: 60_000,
    docker: { isRunning: async () => true, listContainers: async () => listed },
  }
  const fence = await SystemFence.open('shop', options)
  const [db, web] = await Promise.all([DB, WEB].map(id => new Cgroup(root, id).make()))
  await fence.permit(await fence.now())
  await fence.save({ on: ON })
  await fence.list()
  const script = startFence(root)
  t.teardown(async () => {
    if (script.kill()) await once(script, 'exit')
    await rm(root, { recursive: true })
  })
  /** Returns when the script has had a whole look at these times. */
  const at = async (uptime: number, rtc = uptime) => {
    for (const seconds of [uptime, uptime + 0.01]) {
      await setClocks(seconds, rtc)
      await until(
        async () => Number(await readIfThere(`${root}/run/apps/.fence/alive`)) === Math.round(100 * seconds),
      )
    }
  }
  return { root, options, fence, db, web, script, at, listed }
}

t.test(
  'the containers of the home freeze 135 s after the last lease was asked for, and thaw with the next',
  async t => {
    const { fence, db, web, at } = await open(t)
    await at(234)
    t.strictSame([await db.isFrozen(), await fence.isPermitted()], [false, true])
    const askedAt = await fence.now()
    await at(235)
    t.strictSame([await db.isFrozen(), await web.isFrozen(), await fence.isPermitted()], [true, false, false])
    await at(368)
    await fence.permit(askedAt)
    await at(368.5)
    t.equal(await db.isFrozen(), false)
    await fence.permit({ uptime: 0, rtc: 0 })
    t.equal(await fence.isPermitted(), true, 'an older answer takes nothing back')
    await at(370)
    t.equal(await db.isFrozen(), true, 'a late answer counts from its question')
  },
)

t.test('either clock ends a permit', async t => {
  for (const [name, uptime, rtc] of [
    ['a pause that the uptime has missed', 101, 700],
    ['a real-time clock that was set back', 236, -5_000],
  ])
    await t.test(name, async t => {
      const { fence, db, at } = await open(t)
      await at(uptime, rtc)
      t.strictSame([await db.isFrozen(), await fence.isPermitted()], [true, false])
    })
  await t.test('a machine without a real-time clock', async t => {
    const { db, at } = await open(t, { hasRtc: false })
    await at(234)
    t.equal(await db.isFrozen(), false)
    await at(235)
    t.equal(await db.isFrozen(), true)
  })
})

t.test('without a permit, a container that starts or is thawed freezes', async t => {
  const { root, fence, db, at } = await open(t)
  await fence.close()
  await fence.add(LATE)
  const late = await new Cgroup(root, LATE, `docker/${LATE}`).make()
  await at(101)
  t.strictSame([await db.isFrozen(), await late.isFrozen()], [true, true])
  await db.make(false)
  await at(102)
  t.equal(await db.isFrozen(), true)
  await writeFile(`${root}/run/apps/.fence/shop.permit`, 'soon\n')
  await at(103)
  t.strictSame([await db.isFrozen(), await fence.isPermitted()], [true, false], 'nor is a damaged one any')
  const order = { app: 'shop', writers: ['db'], pauseMs: 1_000 }
  await t.rejects(
    whilePaused(order, `${root}/run/docker.sock`, async () => {}),
    /shop is frozen, because its home has no lease/,
  )
})

t.test('a container in the usual slice freezes before any other is searched for', async t => {
  const { root, fence, db, at } = await open(t)
  const usual = `system.slice/system-containers.slice/docker-${LATE}.scope`
  const late = await new Cgroup(root, LATE, usual).make()
  await fence.add(LATE)
  await at(300)
  t.strictSame([await db.isFrozen(), await late.isFrozen()], [true, true])
  const [first] = (await readFile(`${root}/run/apps/.fence/shop.frozen`, 'utf8')).split('\n')
  t.equal(first, `${root}/sys/fs/cgroup/${usual}/`)
  await fence.permit(await fence.now())
  await at(301)
  t.strictSame([await db.isFrozen(), await late.isFrozen()], [false, false])
})

t.test('a container that somebody else has paused is not thawed', async t => {
  const { fence, db, at } = await open(t)
  await db.make(true)
  await at(300)
  await fence.permit(await fence.now())
  await at(301)
  t.equal(await db.isFrozen(), true)
})

t.test('the next fence thaws what a killed one has frozen, and exits when no app is fenced', async t => {
  const { root, options, fence, db, script, at } = await open(t)
  await at(300)
  script.kill('SIGKILL')
  await once(script, 'exit')
  await fence.remove()
  t.strictSame(await once(startFence(root), 'exit'), [0, null])
  t.strictSame([await db.isFrozen(), (await SystemFence.open('shop', options)).record], [false, undefined])
})

t.test('unfence thaws until the next answer', async t => {
  const { root, fence, db, at } = await open(t)
  t.capture(process.stderr, 'write')
  await at(300)
  t.strictSame(
    [await appctl(['unfence', 'blog'], '', root), await appctl(['unfence', '../shop'], '', root)],
    [1, 1],
  )
  t.equal(await appctl(['unfence', 'shop'], '', root), 0)
  await at(9_000)
  t.strictSame([await db.isFrozen(), await fence.isPermitted()], [false, true])
  await fence.close()
  await at(9_001)
  t.equal(await db.isFrozen(), true, 'the answer is that it has failed over')
})

t.test('after a boot the record is there, and the permit is not', async t => {
  const { root, options, script } = await open(t)
  script.kill('SIGKILL')
  await once(script, 'exit')
  await rm(`${root}/run`, { recursive: true })
  await mkdir(`${root}/run`)
  const fence = await SystemFence.open('shop', options)
  t.strictSame([fence.record, await fence.isPermitted()], [{ on: ON }, false])
  const path = `${root}/var/lib/appd/failover/home.shop.json`
  t.equal(await readFile(path, 'utf8'), '{"format":1,"on":{"id":"c","name":"core-03","ip":"192.0.2.3"}}')
  await writeFile(path, '{"form')
  t.strictSame((await SystemFence.open('shop', options)).record, {}, 'a damaged one still fences')
})

t.test(
  'after a boot without etcd, a container on the home waits until the backup machine grants a lease',
  async t => {
    const ending = new AbortController()
    t.teardown(() => ending.abort())
    const failovers = {}
    const m = await openMachine(t, { failover: { admit: (...words) => failovers.home.admit(...words) } })
    const [backup, away] = [t.testdir(), () => new Promise(() => {})]
    const folder = '/var/lib/appd/failover'
    for (const path of [m.root + folder, backup + folder, `${m.root}/proc`, `${m.root}/run/apps/.fence`])
      await mkdir(path, { recursive: true })
    await writeFile(`${m.root}/proc/uptime`, '100.00 0.00\n')
    await writeFile(`${m.root}/run/apps/.fence/alive`, '10000\n')
    await writeFile(`${m.root}${folder}/home.shop.json`, JSON.stringify({ format: 1, on: ON }))
    const contextOf = (root: string, id: string) => ({
      ...{
        root,
        machine: { id, name: id },
        docker: m.docker,
        minuteMs: 600,
        signal: ending.signal,
        log() {},
      },
      keys: { get: () => Promise.reject(new UserError('etcd is unreachable')) },
      store: { apps() {}, read: away, onChange: () => () => {} },
      records: { get() {}, onChange() {} },
      addressOf: () => ({ socketPath: `${m.root}/backup.sock` }),
    })
    let [asked, routes] = [0, []]
    const answer = (...given) =>
      routes
        .at(-1)
        .answer(...given)
        .finally(() => asked++)
    const server = new ApiServer([{ method: 'POST', path: '/v1/failover/*/lease', answer }], () => {})
    const becomes = async (id: string, refused: string) => {
      await writeFile(`${backup}${folder}/refused.shop.json`, refused)
      routes = (await openFailover(contextOf(backup, id))).routes
      const before = asked
      await until(() => asked > before + 2)
    }
    routes = (await openFailover(contextOf(backup, 'x'))).routes
    await server.listen({ path: `${m.root}/backup.sock` })
    t.teardown(() => server.close(0))
    failovers.home = await openFailover(contextOf(m.root, 'a'))
    m.deploy([revisionOf({ db: { volumes: [volume('db', '/data')] }, web: {} })], {
      made: ['volume shop_db'],
      transferredIn: 5,
    })
    const creation = m.create('shop.db.r1@1')
    await m.create('shop.web.r1@1')
    for (const [id, refused, name] of [
      ['x', '{"format":1,"homes":{}}', 'another machine at its address'],
      ['c', '{"format":1,"homes":{"a":7}}', 'a backup machine that has taken over'],
      ['c', '{"format":1,"ho', 'one that cannot tell'],
    ]) {
      await becomes(id, refused)
      t.strictSame([...m.fake.containers.keys()], ['shop.web.r1.1'], name)
    }
    t.match(m.lines, [
      /^waiting for a lease, since shop may have failed over\. If it has not, sudo appctl unfence shop/,
    ])
    await becomes('c', '{"format":1,"homes":{"b":7}}')
    await creation
    const { Id, request } = m.fake.containers.get('shop.db.r1.1')
    t.strictSame(
      [
        await readFile(`${m.root}/run/apps/.fence/shop.containers`, 'utf8'),
        request.Labels['orlop.generation'],
      ],
      [`${Id}\n`, '5'],
    )
  },
)
