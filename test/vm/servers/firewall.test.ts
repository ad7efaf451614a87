// A cluster that release 9600a615 has created updates to this checkout, turns the firewall on, and one machine falls back.
// Its app serves throughout. The steps go on after a failed check, so that one run shows all.

import { join } from 'node:path'
import t from 'tap'
import { visit } from '../../apps/lib/proxies.ts'
import { layReleased, releasedIsMissing } from '../../lib/released.ts'
import { Balancer } from '../updates/balancer.ts'
import { failuresOf, summaryOf, Traffic } from '../updates/traffic.ts'
import { NO_BUILDER, Operator, openSite } from './lib/operator.ts'
import type { Server } from './lib/server.ts'
import { BOOT_ID, DEPLOY_SITE, eventually, siteFile } from './lib/steps.ts'
import { LOOPBACK } from './lib/uplink.ts'

const URL = 'http://site.test/'
const SETTINGS = 'cluster/cluster.yml'
const LOGINS = 'cluster/authorized_keys'
const FIREWALL = 'firewall: true\nopen: [8080]\n'
/** The proxy publishes the ports of web, and Docker that of voice. */
const PORTS = `    ports: ['8080:81', '6379:81']
  voice:
    image: busybox
    init: true
    command: sleep 86400
    ports: ['5000:5000/udp']
`
const KNOCK_MS = 10_000
const EARLIER = 'core-02 runs a release from before the firewall, so its ports are open'

function app(word: string): Record<string, string> {
  const text = siteFile(word, 2)['compose.yaml']!
  return { 'compose.yaml': text.replace('exec httpd', 'httpd -p 81 -h /www && exec httpd') + PORTS }
}

t.setTimeout(0)

await t.test('on two servers', { timeout: 0, skip: releasedIsMissing }, async t => {
  const site = await openSite(t)
  const ann = await Operator.open(site, 'ann')
  const servers = [await site.rent({ key: ann.user.publicKey }), await site.rent({ key: ann.user.publicKey })]
  const [first, second] = servers as [Server, Server]
  const old = await layReleased(join(ann.user.home, 'old'), '9600a615')
  const on = (server: Server, command: string) => ann.ssh(`core@${server.address}`, command)
  const boots = () => Promise.all(servers.map(server => on(server, BOOT_ID)))
  const knock = (server: Server, port: 8080 | 6379) =>
    visit(URL, LOOPBACK, server.hostPort(port), { signal: AbortSignal.timeout(KNOCK_MS) }).then(
      ({ status }) => status === 200,
      () => false,
    )
  const untilOpen = (server: Server, port: 8080 | 6379) =>
    eventually(`port ${port} of ${server.name}`, () => knock(server, port))
  const status = async () => JSON.parse((await ann.type(['status', '--json', '--quiet'])).text)

  await ann.write({
    ...app('one'),
    [SETTINGS]:
      'format: 1\nid: "00000000000000aa"\nvariant: default\nextensions: [ingress]\nbuilder: here\nwindow: any\nmachines: {}\n',
  })
  for (const server of servers) await server.untilLogin()
  await ann
    .using(join(old, 'build/cli/orlop.mjs'))
    .said('create', first.dest, second.dest, '--quick', ...NO_BUILDER, ...DEPLOY_SITE)
  for (const server of servers) await untilOpen(server, 6379)
  const before = await ann.read(SETTINGS)
  await using balancer = await Balancer.start({
    alive: servers.map(({ name }) => name),
    portOf: (name, port) => servers.find(one => one.name === name)!.hostPort(port),
    lab: { orlop: { home: ann.user.home, until: eventually } },
  })
  const traffic = new Traffic(balancer, { url: URL, eachMs: 2000 })

  await t.test('the new command leaves the old cluster as it is, and updates it', { timeout: 0 }, async t => {
    t.match(await ann.said('apply'), 'The machines are as the folder says.')
    await ann.write({ [SETTINGS]: before + FIREWALL })
    t.match(await ann.said('apply', '--dry-run'), 'core-01, core-02 run a release from before the firewall')
    await ann.write({ [SETTINGS]: before })
    t.match(await ann.said('update', '--now', '--quick', '--locked', '--no-rehearsal'), 'The machines run')
    for (const server of servers) await untilOpen(server, 6379)
    t.match((await ann.type(['status'])).text, /^firewall: off$/m)
  })

  const booted = await boots()
  await t.test('a change that locks the user out takes the firewall back too', { timeout: 0 }, async t => {
    const logins = await ann.read(LOGINS)
    await ann.write({ [SETTINGS]: before + FIREWALL, [LOGINS]: `${(await site.user('nobody')).publicKey}\n` })
    t.match(await ann.type(['apply']), { status: 1, text: /core-01 lets you in no more/ })
    t.equal(await knock(first, 6379), false, 'the firewall was on')
    await eventually('the undo', async () => !(await on(first, 'ls /etc/systemd/system')).includes('undo'))
    await untilOpen(first, 6379)
    await ann.write({ [LOGINS]: logins })
  })

  await t.test('apply lists what closes, and closes it', { timeout: 0 }, async t => {
    const said = await ann.said('apply')
    const closing = [
      ...new Set(said.match(/(?<=CLOSES ).*/g)?.map(line => line.replace(/(?<=container).*/, ''))),
    ]
    t.strictSame(closing.sort(), ['port 5000/udp of container', "port 6379 of site's web"])
    for (const server of servers) {
      await untilOpen(server, 8080)
      t.equal(await knock(server, 6379), false, server.name)
    }
    const { machines, problems } = await status()
    for (const { name, firewall } of machines) {
      t.strictSame([firewall.closed, firewall.open], [true, ['8080']], name)
      t.ok(
        firewall.refused.some(({ port }) => port === '6379'),
        'it is the firewall that has kept silent',
      )
    }
    t.notMatch(problems.join(), 'firewall')
    t.strictSame(await boots(), booted, 'no machine has restarted')
    await ann.write(app('two'))
    await ann.said('fleetctl', 'deploy', '--yes', 'compose.yaml')
  })

  await t.test('one machine falls back, runs the app, and is named', { timeout: 0 }, async t => {
    // The restart may cut the connection.
    await on(second, 'sudo slotctl set-active a && sudo locksmithctl reboot').catch(error =>
      t.comment(`${error}`),
    )
    await eventually('the restart', async () => (await on(second, BOOT_ID)) !== booted[1])
    await untilOpen(second, 6379)
    await eventually(
      'its own instance',
      async () => (await on(second, 'docker ps -q --filter name=web')) !== '',
    )
    t.equal((await site.visit(URL, second)).body, 'two\n')
    t.equal(await knock(first, 6379), false, 'the other one stays closed')
    const { status: code, text } = await ann.type(['status'])
    t.equal(code, 1)
    t.match(text, /^firewall of core-01: on, .*8080\nfirewall of core-02: off$/m)
    t.match(text, `problem: ${EARLIER}`)
    t.match(await ann.said('apply'), `The machines are as the folder says.\nNote that ${EARLIER}`)
  })

  const asked = await traffic.end()
  t.comment(summaryOf(asked))
  t.strictSame(failuresOf(asked), [], 'the app has served throughout')
})
