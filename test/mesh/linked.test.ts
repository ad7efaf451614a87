// Two processes of meshd in namespaces, behind the firewall and the routes that they make themselves. Only WireGuard is
// a mock: a second pair of virtual cards stands in for the tunnel.

import t from 'tap'
import { readStrangers } from '../../daemons/mesh/kernel/host/kernel.ts'
import { until } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { openSite } from './lib/machine.ts'
import { canUnshare, Namespace, openNetworkTools } from './lib/namespace.ts'

const skip = canUnshare ? false : 'the system gives nobody a network of his own'

t.setTimeout(patience(300_000))

t.test('two machines meet through their guards, and mend them', { skip }, async t => {
  const [tools, machineAt] = [await openNetworkTools(), await openSite(t)]
  const [one, two] = [machineAt(1), machineAt(2)]
  one.place = await Namespace.open(t, tools)
  two.place = await Namespace.open(t, tools, one.place)
  await one.place.link('eth0', two.place, [`${two.address}/24`])
  await one.place.link('mesh0', two.place, [], 'mesh0')
  await one.place.ip(`address add ${one.address}/24 dev eth0`)
  await one.place.do('listen', [2379])
  const reach = (from, timeoutMs) => two.place.do('reach', from, one.address, 2379, timeoutMs)

  for (const machine of [one, two]) await machine.install([1], { addresses: [machine.address] })
  t.equal(await one.run('meshd', '--guard').ended(), 0)
  t.equal(await reach(two.address, 500), 'dropped', 'a machine is a stranger until it has knocked')
  await one.start()
  await two.start()
  t.equal(await reach(two.address, patience(5_000)), two.address, 'it is ready with its tunnel')
  t.strictSame(await readStrangers(one.place.tool), [two.address])
  t.notMatch(await one.prints('status', / up\n/), /refused/, 'a member is no longer a stranger')

  await two.daemon.kill()
  t.equal(await reach(two.address, patience(5_000)), two.address, 'the kernel goes on without the daemon')

  await one.place.nft('flush ruleset')
  await one.place.ip('rule del pref 2382')
  await until('the check', () => one.daemon.log.includes('restored'))
  t.match(String((await one.place.tool('ip', ['rule'])).stdout), /^2382:/m)
  t.match(String((await one.place.tool('nft', ['list', 'chain', 'inet', 'mesh', 'shut'])).stdout), /drop/)
})
