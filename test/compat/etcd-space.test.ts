// The quota, and what the log says of the operator's commands, beside the original.

import t from 'tap'
import { Program, until } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { etcdctl, found, must, onBothSides } from './lib/sides.ts'

t.setTimeout(patience(300_000))

const QUOTA = '--quota-backend-bytes=1000000'
const NO_SPACE = 'Error: etcdserver: mvcc: database space exceeded'

const putLarge = member => etcdctl([member], ['put', 'large'], 'x'.repeat(500_000))

/** `logs` waits for a line in the words of the member's side. */
async function logs(t, side, member, ours: RegExp, original: RegExp): Promise<void> {
  const line = side.isOurs ? ours : original
  await t.resolves(member.program.says(line), `${member.name} logs ${line}`)
}

onBothSides(t, 'the quota of a member that only applies, and the way out', async (t, side) => {
  const members = await found(t, side, [], [QUOTA])
  const [roomy, tight] = members
  const id = await tight.id()
  t.equal(await putLarge(roomy), 'OK')
  // The original's size lags until its next commit to the disk.
  await until('the size', async () => /, 5\d\d kB,/.test(await must([tight], 'endpoint', 'status')))
  t.equal(await putLarge(roomy), 'OK')
  const alarms = await until('the alarm', async () => (await must([roomy], 'alarm', 'list')) || undefined)
  t.equal(alarms, `memberID:${BigInt(`0x${id}`)} alarm:NOSPACE`)
  t.equal(await putLarge(roomy), NO_SPACE)

  const raised = /"alarm raised".*NOSPACE/
  await logs(t, side, roomy, new RegExp(`W \\| .*alarm NOSPACE is raised for member ${id}`), raised)
  await logs(t, side, tight, /W \| .*NOSPACE.* 100\d{4} bytes.*quota.* 1000000.*defrag.*alarm disarm/, raised)

  const { header } = JSON.parse(await must([roomy], 'del', 'large', '--write-out=json'))
  await must([roomy], 'compaction', '--physical', String(header.revision))
  await must([tight], 'defrag')
  await logs(t, side, tight, /defragmented the v3 store from \d+ to \d+ bytes/, /finished defragmenting/)
  await must([roomy], 'alarm', 'disarm')
  for (const member of members)
    await logs(
      t,
      side,
      member,
      new RegExp(`alarm NOSPACE of member ${id} is disarmed`),
      /"DEACTIVATE"|disarm/,
    )
  t.equal(await putLarge(roomy), 'OK')
  t.equal(await must([roomy], 'alarm', 'list'), '')
})

onBothSides(t, 'our cluster-health names the alarm, and the log has users and roles', async (t, side) => {
  const [member] = await found(t, side, [QUOTA, '--enable-v2'])
  await until('the refusal', async () => (await putLarge(member)) === NO_SPACE)
  await logs(t, side, member, /alarm NOSPACE is raised/, /"alarm raised"/)
  const words = ['--endpoints', member.clientUrl, 'cluster-health']
  const health = new Program(t, 'daemons/etcdctl/main.ts', words, { ETCDCTL_API: '2' })
  t.equal(await health.ended(), 5)
  t.equal(
    health.out,
    `member ${await member.id()} is unhealthy: got unhealthy result from ${member.clientUrl} (ALARM NOSPACE)\n` +
      'cluster is unavailable\n',
  )
  await must([member], 'alarm', 'disarm')

  await member.ask('PUT', '/v2/auth/users/old', '{"user":"old","password":"secret"}')
  await logs(t, side, member, /v2 auth: added or changed user "old"/, /created a user.*"old"/)
  const steps: [string, RegExp, RegExp][] = [
    ['user add root:secret', /added user "root"/, /added a user.*"root"/],
    ['role add app', /added role "app"/, /created a role.*"app"/],
    ['role grant-permission app read k', /granted role "app" read on "k"/, /permission to a user.*"app"/],
    ['user grant-role root app', /granted role "app" to user "root"/, /granted a role to a user.*"app"/],
    ['role delete app', /deleted role "app"/, /deleted a role.*"app"/],
    ['auth enable', /enabled authentication/, /enabled authentication/],
  ]
  for (const [command, ours, original] of steps) {
    await must([member], ...command.split(' '))
    await logs(t, side, member, ours, original)
  }
  t.notMatch(member.program.log, /secret|\$2a\$/)

  await member.stop()
  await member.serve()
  await must([member], '--user=root:secret', 'user', 'add', 'late:secret')
  await logs(t, side, member, /added user "late", by user "root"/, /added a user.*"late"/)
  t.notMatch(member.program.log, /added user "root"|added a user.*"root"/, 'a restart repeats no line')
})
