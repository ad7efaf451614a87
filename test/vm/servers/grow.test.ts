// One machine grows to four while visitors keep asking, and a dead member is replaced.

import t from 'tap'
import { tallyLine, underVisits } from '../apps/visitors.ts'
import { NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import { eventually, inOrder, killInEach, siteFile } from './lib/steps.ts'

const URL = 'http://site.test/'

t.setTimeout(0)

await t.test('on five servers, four at a time', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  const servers = {}
  const rent = async (...names) => {
    for (const name of names) servers[name] = await site.rent({ key: ann.user.publicKey })
    for (const name of names) await servers[name].untilLogin()
    return names.map(name => servers[name].dest)
  }
  const roles = async () => {
    const { machines, problems } = JSON.parse((await ann.type(['status', '--json', '--quiet'])).text)
    return [...machines.map(({ name, etcd }) => `${name} ${etcd}`), ...problems]
  }
  // Four emulated machines can stall one another for seconds, and `status` then rightly reports a slow etcd.
  const settled = async () => {
    let lines = []
    await eventually('a status without problems', async () => {
      lines = await roles()
      return lines.every(line => /^\S+ \S+$/.test(line))
    })
    return lines
  }
  const visited = async (t, alive, work) => {
    const tally = await underVisits(
      { alive, visit: (url, name) => site.visit(url, servers[name]) },
      URL,
      work,
    )
    t.strictSame([tally.failures, tally.bodies], [[], ['one']], tallyLine(tally))
  }
  await ann.write(siteFile('one'))

  await inOrder(t, {
    async 'one machine is a cluster'(t) {
      await ann.said(
        'create',
        ...(await rent('core-01')),
        ...NO_BUILDER,
        '--deploy',
        'compose.yaml',
        '--route',
        'http://site.test=web:80',
      )
      await eventually('the page', async () => (await site.visit(URL, servers['core-01'])).status === 200)
      t.strictSame(await settled(), ['core-01 member'])
    },
    async 'it grows to four under requests, by a command that is killed in each step between machines'(t) {
      await visited(t, ['core-01'], async () => {
        const add = ['add', ...(await rent('core-02', 'core-03', 'core-04'))]
        const knock = port =>
          `timeout 10 bash -c ': > /dev/tcp/${servers['core-01'].address}/${port}' 2> /dev/null && echo ${port}`
        t.equal(
          await ann.ssh(servers['core-02'].dest, `${[80, 2379, 2380, 2386, 49153].map(knock).join('; ')}; :`),
          '80',
          'a stranger reaches only the app',
        )
        await killInEach(t, ann, add, [
          [/Proving that the machines/, 4000],
          [/etcd: adding core-02/, 0],
          [/etcd: starting core-02/, 0],
          [/etcd: promoting core-02/, 0],
        ])
        await ann.said(...add)
      })
      t.strictSame(await settled(), ['core-01 member', 'core-02 member', 'core-03 member', 'core-04 proxy'])
      for (const name of Object.keys(servers))
        t.equal((await site.visit(URL, servers[name])).body, 'one\n', name)
    },
    async 'a dead member, which served the updates, is replaced'(t) {
      await servers['core-01'].powerOff()
      t.match(await roles(), [
        'core-01 member',
        'core-02 member',
        'core-03 member',
        'core-04 proxy',
        /^core-01 is unreachable/,
      ])
      t.match(
        await ann.said('remove', 'core-01'),
        /core-02 then serves the updates.*DNS records for 203\.0\.113\.11.*promoting core-04/s,
      )
      await eventually('the page', async () => (await site.visit(URL, servers['core-02'])).status === 200)
      await visited(t, ['core-02', 'core-03', 'core-04'], async () =>
        ann.said('add', `core-05=${await rent('core-05')}`),
      )
      t.strictSame(await settled(), ['core-02 member', 'core-03 member', 'core-04 member', 'core-05 proxy'])
    },
    async 'a machine that runs the app is drained and reset, and can come back'(t) {
      const { services } = JSON.parse(await ann.said('fleetctl', 'apps', '--json', 'site'))
      const { name } = services[0].instances[0].machine
      const others = Object.keys(servers).filter(one => one !== name && one !== 'core-01')
      await visited(t, others, () => ann.said('remove', name))
      t.strictSame(
        await settled(),
        others.map(one => `${one} member`),
      )
      const core = `core@${servers[name].address}`
      await eventually(
        'the reset',
        async () =>
          (await ann.ssh(core, 'ls /etc/orlop /var/lib/mesh 2>&1 || :')).includes('.json') === false,
      )
      t.match(await ann.said('add', `${name}=${core}`), /joins as it is/)
      t.strictSame(await settled(), [...others.map(one => `${one} member`), `${name} proxy`])
    },
  })
})
