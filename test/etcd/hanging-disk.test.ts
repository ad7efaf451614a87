// Members whose calls to the disk block in the kernel.

import t from 'tap'
import { type LineResponse, openLines } from '#lib/http/host/client.ts'
import { ownFolder, Place, until } from './lib/program.ts'
import { leaderOf, Unlucky } from './lib/unlucky.ts'

const ONE = [undefined]
const THREE = [undefined, undefined, undefined]

t.setTimeout(0)

/** A proxy picks members at random, so it takes many watches to have some at each. */
const PROXIED = 30

const watch = (at: Place, query: string): Promise<LineResponse> =>
  openLines({ url: `${at.clientUrl}/v2/keys/${query}` })
const bodyOf = async ({ lines }: LineResponse): Promise<string> => (await Array.fromAsync(lines)).join('')

t.test('a member whose disk hangs ends its watches and refuses new ones, and a proxy moves them', async t => {
  const members = await Unlucky.found(t, THREE)
  const leader = await leaderOf(members)
  const hanging = members.find(member => member !== leader)!
  const front = new Place('front', await ownFolder(t))
  const initial = members.map(({ entry }) => entry).join()
  await front.start(t, ['--proxy', 'on', '--initial-cluster', initial]).says('httpproxy: endpoints found')
  const proxied = (key: string) =>
    Promise.all(Array.from({ length: PROXIED }, () => watch(front, `${key}?wait=true`)))
  const missing = async (watches: LineResponse[], key: string) =>
    (await Promise.all(watches.map(bodyOf))).filter(body => !body.includes(`"key":"/${key}"`))
  const direct = [await watch(hanging, 'a?wait=true'), await watch(hanging, 'a?wait=true&stream=true')]
  const early = await proxied('a')
  const release = hanging.hang()
  t.equal(await leader.set('/a', '1'), 201)
  let bodies: string[] | undefined
  void Promise.all(direct.map(bodyOf)).then(all => (bodies = all))
  t.strictSame(await until('the end of the watches', () => bodies), ['', ''])
  t.match(await hanging.ask('GET', '/v2/keys/a?wait=true'), {
    status: 500,
    body: '"errorCode":300,"message":"Raft Internal Error","cause":"etcdserver: the disk of this member does not answer"',
  })
  t.match((await hanging.ask('GET', '/metrics')).body, /^etcd_debugging_store_watchers 0$/m)
  const late = await proxied('b')
  t.equal(await leader.set('/b', '1'), 201)
  t.strictSame(await missing(early, 'a'), [], 'watches that were open get the event from another member')
  t.strictSame(await missing(late, 'b'), [], 'new ones go to another member')
  release()
  await hanging.healthIs(true)
  const again = await watch(hanging, 'c?wait=true')
  t.equal(await leader.set('/c', '1'), 201)
  t.match(await bodyOf(again), '"key":"/c"')
})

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
