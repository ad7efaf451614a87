// The watch of Go's client, with users, while members restart as they do for every update.

import t from 'tap'
import { until } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { eventually, found, must, OURS, startEtcdctl } from './lib/sides.ts'

t.setTimeout(patience(400_000))

const ROOT = '--user=root:pw'
/** Each client picks its member by chance, so with this many nearly every stop ends some stream. */
const WATCHES = 6
/** More rounds, for a search: `ORLOP_TEST_ROUNDS=20`. */
const ROUNDS = Number(process.env.ORLOP_TEST_ROUNDS ?? 2)

/** `outlives` restarts each member in turn, and checks that every watch prints every put once and in order. */
async function outlives(t, size: number): Promise<void> {
  const members = await found(t, OURS, ...Array(size).fill([]))
  await must(members, 'user', 'add', 'root:pw')
  await must(members, 'auth', 'enable')
  const watches = Array.from({ length: WATCHES }, () =>
    startEtcdctl(t, members, ROOT, '--dial-timeout=60s', 'watch', '--rev=1', '--write-out=json', 'w'),
  )
  const heardBy = ({ out }) => [...out.matchAll(/"mod_revision":(\d+)/g)].map(([, text]) => Number(text))
  const put = async through =>
    JSON.parse(await eventually(through, ROOT, 'put', 'w', '', '--write-out=json')).header.revision
  const allHear = async (when: string) => {
    const last = await put(members)
    await until('the event', () =>
      watches.every(one => one.status !== undefined || heardBy(one).includes(last)),
    )
    const ended = watches.filter(({ status }) => status !== undefined).map(({ log }) => log)
    const revisions = Array.from({ length: last - 1 }, (_, at) => at + 2)
    return t.strictSame([ended, watches.map(heardBy)], [[], watches.map(() => revisions)], when)
  }

  await allHear('before any restart')
  for (let round = 1; round <= ROUNDS; round++)
    for (const member of members) {
      const others = members.filter(other => other !== member)
      await Promise.all([member.stop(), size > 1 && put(others)])
      await Promise.all([member.serve(), size > 1 && put(others)])
      if (!(await allHear(`round ${round}, after the restart of ${member.name}`))) return
    }
}

const timeout = patience(100_000 * ROUNDS)
t.test("the original's etcdctl watch outlives a clean stop of its only member", { timeout }, t =>
  outlives(t, 1),
)
t.test('and of each of three members in turn', { timeout }, t => outlives(t, 3))

t.test('and a stop in the middle of its login', { timeout }, async t => {
  // The cost makes a login take long enough to be caught.
  const members = await found(t, OURS, ['--bcrypt-cost=11'])
  const [member] = members
  await must(members, 'user', 'add', 'root:pw')
  await must(members, 'auth', 'enable')
  const watch = startEtcdctl(t, members, ROOT, '--dial-timeout=60s', 'watch', '--rev=1', 'w')
  const hears = async value => {
    await must(members, ROOT, 'put', 'w', value)
    await until('the event', () => watch.out.includes(value) || watch.status !== undefined)
    t.strictSame([watch.out.includes(value), watch.status], [true, undefined], value)
  }
  await hears('before')
  await member.stop()
  await member.serve()
  const begun = /^grpc_server_started_total\{grpc_method="Authenticate".* [1-9]/m
  await until('the login', async () => begun.test(await (await fetch(`${member.clientUrl}/metrics`)).text()))
  await member.stop()
  await member.serve()
  await hears('after')
})
