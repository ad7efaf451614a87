// The verbs of apps, from a folder to real daemons, by the real ssh.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { openServers } from './lib/servers.ts'

const CLI = join(import.meta.dirname, '../../build/cli')
/** On a busy host the second machine is asked too, when the first has had its head start. */
const ONCE = /^(1|2|1,2|2,1)$/
t.setTimeout(patience(240_000))
const { cluster, logins, project, env, start } = await openServers(t, 2)
const [first, second] = cluster.machines

function begin(line, { cwd = project, more = {} } = {}) {
  const [program, ...words] = line.split(' ')
  const file = join(CLI, program === 'orlop' ? 'main.ts' : 'host/laptop.ts')
  const variables = {
    ...env,
    ORLOP_COMMAND: 'orlop',
    NODE_COMPILE_CACHE: `${logins.folder}/compiled`,
    ...more,
  }
  const child = spawn(process.execPath, ['--no-warnings', file, ...words], { cwd, env: variables })
  child.stdin.end()
  return child
}

/** Returns the status, the errors, the output, and the machines that were logged in to. */
async function type(line, options = {}) {
  const before = logins.accepted.length
  const child = begin(line, options)
  const [[status], out, err] = await Promise.all([
    once(child, 'exit'),
    text(child.stdout),
    text(child.stderr),
  ])
  return { status, err, out, through: logins.accepted.slice(before).join() }
}

async function leftovers() {
  const clients = (await readFile(`${logins.folder}/clients`, 'utf8')).trim().split('\n')
  const states = await Promise.all(clients.map(pid => readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')))
  return states.filter(state => /\) [^Z]/.test(state))
}

t.test('a change names its cluster first, and each command logs in once', async t => {
  // These are the user's settings for another cluster.
  const more = { FLEETCTL_TUNNEL: '127.0.0.9:9', FLEETCTL_APPS_ENDPOINT: `unix://${logins.folder}/appd.sock` }
  t.match(await type('orlop deploy --yes', { more }), {
    status: 0,
    err: new RegExp(`^cluster: cluster/ \\(${first.fleet.ip} and 1 more\\)\n`),
    out: /shop runs revision 1\n$/,
    through: ONCE,
  })
  await mkdir(`${project}/src`)
  t.match(await type('orlop apps', { cwd: `${project}/src` }), {
    status: 0,
    err: /^$/,
    out: /^shop +1 /m,
    through: ONCE,
  })
  t.match(await type('fleetctl restart --dry-run shop'), {
    status: 0,
    err: /^cluster: cluster\//,
    through: ONCE,
  })
  t.strictSame([await readdir(env.HOME), await readdir(env.TMPDIR)], [[], []])
  t.match(await type('fleetctl apps shop', { more }), { through: /^$/ }, 'a tunnel that is set comes first')
})

t.test('no command reaches another cluster than the one that it names', async t => {
  const refused = async (line, err, options = {}) =>
    t.match(await type(line, options), { status: /[12]/, err, out: /^$/, through: /^$/ }, line)
  await refused('orlop undeploy --yes shop --tunnel 127.0.0.2', /--tunnel could lead to another cluster/)
  await refused('orlop undeploy --yes shop --local', /no machine of a cluster runs; .* run `orlop undeploy`/)
  await refused('orlop --cluster staging undeploy --yes shop', /staging\/cluster.yml is missing/)
  await refused(
    'orlop exec shop web rm -r data --cluster staging',
    /--cluster would go to the remote command/,
  )
  const more = { npm_lifecycle_event: 'orlop', npm_config_cluster: 'staging' }
  await refused('orlop undeploy --yes shop', /npm took --cluster for itself/, { more })

  // The provider has given the addresses of staging's servers to production's.
  await cp(`${project}/cluster`, `${project}/staging`, { recursive: true })
  const other = await readFile(`${logins.folder}/key.pub`, 'utf8')
  await writeFile(`${project}/staging/known_hosts`, `core-01 ${other}core-02 ${other}`)
  await refused(
    'orlop undeploy --yes shop --cluster staging',
    /^cluster: staging\/ .*\ncore-01 is unreachable: Host key verification failed; so is the other\n$/,
  )
})

t.test('advice names the folder that was chosen, and works as printed', async t => {
  await cp(`${project}/cluster`, `${project}/staging`, { recursive: true })
  const { err } = await type('orlop logs --cluster staging blog')
  const [, advice] = /; (.*) lists them/.exec(err)
  t.equal(advice, 'orlop --cluster staging apps')
  t.match(await type(advice), { status: 0, out: /^shop /m })
})

t.test('a command goes on through another machine, and ends with all that it has started', async t => {
  const following = begin('orlop --cluster staging dashboard')
  const [url, token] = `${(await once(following.stdout, 'data'))[0]}`.trim().split('#')
  const overview = await fetch(`${url}api/overview`, { headers: { 'x-dashboard-token': token } })
  const reader = overview.body.pipeThrough(new TextDecoderStream()).getReader()
  t.match((await reader.read()).value, '"calls":{"apps":"orlop --cluster staging"')
  await logins.stop(1)
  await until(async () => logins.accepted.at(-1) === 2)
  await reader.cancel()
  following.kill('SIGKILL')
  await until(async () => (await leftovers()).length === 0)
})

t.test("an alert's command for a machine runs there, as the alert and as orlop print it", async t => {
  for (const program of ['fleetctl', 'orlop cluster fleetctl']) {
    const line = `${program} ssh ${second.fleet.id.slice(0, 8)} ETCDCTL_API=3 printenv -0 ETCDCTL_API SSH_CONNECTION`
    const { status, out } = await type(line)
    t.match({ status, values: out.split('\0') }, { status: 0, values: [/^3$/, / 127\.0\.0\.2 /] }, line)
  }
})

t.test('a machine that is silent, or whose fleet is down, is passed over', async t => {
  const silent = createServer(socket => socket.on('error', () => {}).resume()).listen(
    logins.port,
    '127.0.0.1',
  )
  await once(silent, 'listening')
  t.match(await type('orlop apps'), { status: 0, out: /^shop /m, through: /^2$/ })
  await new Promise(closed => silent.close(closed))
  t.match(await type('orlop apps'), {
    status: 0,
    err: /^note: core-01 is unreachable: .*refused; going through core-02\n$/,
  })
  await start(1)
  await cluster.stopFleet(first)
  t.match(await type('orlop cluster fleetctl list-machines'), {
    status: 0,
    out: second.fleet.ip,
    through: /^(1,2|2,1)$/,
  })
})
