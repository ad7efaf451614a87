// Members whose calls to the disk block in the kernel.

import t from 'tap'
import { until } from './lib/program.ts'
import { leaderOf, Unlucky } from './lib/unlucky.ts'

const ONE = [undefined]
const THREE = [undefined, undefined, undefined]

t.setTimeout(0)

t.test('a leader whose fdatasync blocks hands over, writes go on, and its /health is false', async t => {
  const members = await Unlucky.found(t, THREE)
  const leader = await leaderOf(members)
  const others = members.filter(member => member !== leader)
  await leader.timed('/sign', 2)
  const release = leader.hang()
  t.equal(await others[0]!.set('/a', '1'), 201)
  const next = await leaderOf(others)
  t.match(leader.program.log, 'handing over leadership')
  t.equal((await leader.healthIs(false)).status, 503)
  for (const other of others) t.equal(await other.set(`/${other.name}`, '1'), 201)
  await until('the expiry', async () => (await next.timed('/sign')) === undefined)
  await next.healthIs(true)
  await leader.program.says(`W | etcdserver: slow disk: sync in ${leader.folder}/member/wal has waited for`)
  t.match((await leader.ask('GET', '/metrics')).body, /^etcd_disk_wait_seconds [1-9]/m)
  const refusal = await until('a refusal', async () => {
    const answer = await leader.ask('PUT', '/v2/keys/b', 'value=1')
    t.equal(answer.status, 500, answer.body.trim())
    return answer.body.includes('timed out') ? undefined : answer.body
  })
  t.match(refusal, 'the disk of this member does not answer')
  release()
  await leader.healthIs(true)
  await leader.program.says(/slow disk: sync in \S+ took \d+\.\d s/)
  t.equal(await leader.get('/a'), '1')
  t.equal(await leader.set('/c', '1'), 201)
})

t.test('/health is false on a leader with one follower stopped and the other hanging', async t => {
  const members = await Unlucky.found(t, THREE)
  const leader = await leaderOf(members)
  const [stopped, hanging] = members.filter(member => member !== leader)
  await stopped!.stop()
  const release = hanging!.hang()
  let status: number | undefined
  const written = leader.set('/a', '1').then(answer => (status = answer))
  await leader.healthIs(false)
  await hanging!.healthIs(false)
  t.not(status, 201, 'nothing is acknowledged')
  release()
  await written
  await leader.healthIs(true)
  t.equal(await leader.get('/a'), '1')
})

t.test('a single member whose write blocks says so, and SIGTERM ends it', async t => {
  const [member] = await Unlucky.found(t, ONE)
  t.equal(await member!.set('/kept', '1'), 201)
  const releases = (['fdatasync', 'write', 'unlink'] as const).map(call => member!.hang(call))
  const written = member!.set('/a', '1')
  await member!.healthIs(false)
  await member!.program.says(/slow disk: (write|sync|remove) in \S+ has waited/)
  t.equal(await member!.stop(), 'SIGTERM')
  t.match(member!.program.log, 'stopping without closing the log')
  t.equal(await written, 500)
  for (const release of releases) release()
  await member!.run(t)
  t.equal(await member!.get('/kept'), '1')
})

t.test('a member that is removed while its disk hangs ends with status 0', async t => {
  const members = await Unlucky.found(t, THREE)
  const leader = await leaderOf(members)
  const hanging = members.find(member => member !== leader)!
  const { id } = (await leader.members()).find(({ name }) => name === hanging.name)!
  hanging.hang()
  await until('the removal', async () => (await leader.ask('DELETE', `/v2/members/${id}`)).status === 204)
  t.equal(await hanging.program.ended(), 0)
})
