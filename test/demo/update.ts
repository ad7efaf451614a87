// `npm run demo:update` has an update server roll a release out to one machine and then to the other two, while a
// service with two instances keeps answering. A second release never becomes healthy and stops at the first machine.
// The demo uses real machines and the commands that an operator types.

import { spawn } from 'node:child_process'
import { mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { MachineStatus } from '../../build/cli/status.ts'
import { ROOT } from '../vm/lib/image.ts'
import { keepMachines } from '../vm/lib/keeper.ts'
import { Releases } from '../vm/lib/releases.ts'
import { DemoServer } from './server.ts'
import { LockWatch, Prober } from './watches.ts'

const NAMES = ['core-01', 'core-02', 'core-03']
const WEB_PORT = 18080
const ETCD_PORT = 12379
const LOOK_MS = 2000
/** `ROUND_MS_MAX` limits the wait for all three to update, or for one to roll back. Emulated machines boot slowly. */
const ROUND_MS_MAX = 45 * 60_000
const WEB = `[Unit]
Description=Web server %i
After=docker.service
Requires=docker.service

[Service]
TimeoutStartSec=0
ExecStartPre=-/usr/bin/docker rm -f web-%i
ExecStart=/usr/bin/docker run --rm --name web-%i -p 8080:80 busybox sh -c 'mkdir -p /www && echo well > /www/index.html && exec httpd -f -h /www'
ExecStop=/usr/bin/docker stop -t 1 web-%i
Restart=always
RestartSec=1

[X-Fleet]
Conflicts=web@*.service
`

const home = await mkdtemp(join(tmpdir(), 'orlop-demo-'))
const keys = join(home, 'keys')
const releases = join(home, 'releases')
const env = { ...process.env, ORLOP_HOME: join(home, 'machines'), ORLOP_KEYS: keys }
const keeper = keepMachines(env.ORLOP_HOME)
const begun = performance.now()

/** `tell` prints a progress line with the elapsed time. */
function tell(line: string): void {
  const seconds = Math.round((performance.now() - begun) / 1000)
  process.stdout.write(
    `${String(Math.floor(seconds / 60)).padStart(3)}:${String(seconds % 60).padStart(2, '0')}  ${line}\n`,
  )
}

/** `orlop` runs an `orlop` command. @throws Error with the command's output when it fails */
async function orlop(words: readonly string[], input = ''): Promise<string> {
  const args = [join(ROOT, 'build/cli/main.ts'), ...words]
  const child = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', ...args], { env })
  let [out, all] = ['', '']
  child.stdout.on('data', bytes => (out += bytes))
  for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => (all += bytes))
  child.stdin.end(input)
  const status = await new Promise(resolve => child.on('close', resolve))
  if (status !== 0) throw new Error(`orlop ${words.join(' ')} ended with ${status}:\n${all}`)
  return out
}

/** `said` returns the output of a command on a machine, or '' when the machine does not answer. */
async function said(name: string, command: string): Promise<string> {
  return await orlop(['ssh', name, '--', command]).catch(() => '')
}

/**
 * `versions` maps each machine's name to its version, which is empty during a boot. The versions come from the
 * consoles, because a login would delay a reboot by five minutes.
 */
async function versions(): Promise<Map<string, string>> {
  const all = JSON.parse(await orlop(['status', '--json'])) as MachineStatus[]
  return new Map(all.map(({ name, version }) => [name, version ?? '']))
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + ROUND_MS_MAX
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`${what}: not within ${ROUND_MS_MAX / 60_000} minutes`)
    await new Promise(resolve => setTimeout(resolve, LOOK_MS))
  }
}

/**
 * `TIMER` makes machines check every minute instead of every 45. A manual check would not do, because it skips the
 * roll-out's stages.
 */
const TIMER = `[Timer]
OnBootSec=
OnBootSec=1min
OnUnitInactiveSec=30s
RandomizedDelaySec=0
`

async function hurryTimers(): Promise<void> {
  const folder = '/etc/systemd/system/update-engine.timer.d'
  const write = `sudo mkdir -p ${folder} && sudo tee ${folder}/demo.conf >/dev/null`
  const restart = 'sudo systemctl daemon-reload && sudo systemctl restart update-engine.timer'
  for (const name of NAMES) await orlop(['ssh', name, '--', `${write} && ${restart}`], TIMER)
}

async function startCluster(server: string): Promise<void> {
  const sample = await readFile(join(ROOT, 'image/examples/user-data'), 'utf8')
  const update = `coreos:\n  update:\n    reboot-strategy: etcd-lock\n    server: ${server}\n`
  // etcd listens on the port that this host reaches, too.
  const open = sample.replace(/listen-client-urls: .*/, 'listen-client-urls: http://0.0.0.0:2379')
  await writeFile(join(home, 'user-data'), open.replace('coreos:\n', update))
  await writeFile(
    join(home, 'config'),
    `user_data: user-data\nforwarded_ports:\n  8080: ${WEB_PORT}\n  2379: ${ETCD_PORT}\n`,
  )
  await orlop(['up', '--config', join(home, 'config')])
}

async function table(): Promise<string> {
  const running = await versions()
  const rows = await Promise.all(
    NAMES.map(async name => {
      const log = await said(name, 'journalctl --quiet -u update-engine -o cat --no-pager')
      const slot = /orlop\.slot=(\w)/.exec(await said(name, 'cat /proc/cmdline'))?.[1] ?? '?'
      const version = running.get(name)!
      const installed = [
        ...log.matchAll(/version (\S+) is installed in (\d+) s and boots next; (\d+) bytes/g),
      ]
      const own = installed.findLast(([, of]) => of === version)
      return `${name}  ${version.padEnd(26)} ${slot}     ${(own?.[3] ?? '').padStart(13)}  ${(own?.[2] ?? '').padStart(7)}`
    }),
  )
  return ['machine  version                    slot  bytes fetched  seconds', ...rows].join('\n')
}

let updates: DemoServer | undefined
try {
  const maker = await Releases.open(releases, keys)
  updates = await DemoServer.start(join(home, 'updates'), releases, orlop)
  tell(`the update server answers at ${updates.url}; starting three machines`)
  await startCluster(updates.forMachines)
  const first = (await versions()).get('core-01')!
  tell(`they run ${first}; starting a service of two instances`)
  await orlop(['ssh', 'core-01', '--', 'cat > web@.service'], WEB)
  await orlop(['ssh', 'core-01', '--', 'fleetctl start web@1.service web@2.service'])
  const prober = new Prober([0, 1, 2].map(index => `http://127.0.0.1:${WEB_PORT + index}/`))
  await until('the service answers', () => prober.answers())
  const lock = new LockWatch(
    [0, 1, 2].map(index => `http://127.0.0.1:${ETCD_PORT + index}`),
    tell,
  )
  prober.start()
  lock.start()
  await hurryTimers()
  const server = updates
  await until('all machines have asked the server', async () => {
    const known = await server.group().catch(() => undefined)
    return known?.machines === NAMES.length
  })
  await server.hurry()

  tell('npm run orlop -- release')
  const good = /release (\S+),/.exec(await orlop(['release', '--out', releases]))![1]!
  await until(`the server has ${good}`, () => server.takes(good))
  tell(`${good} is set for the group`)
  const seen = new Map(NAMES.map(name => [name, first]))
  await until(`three machines with ${good}`, async () => {
    for (const [name, version] of await versions()) {
      if (version !== '' && version !== seen.get(name)) tell(`${name} runs ${version}`)
      if (version !== '') seen.set(name, version)
    }
    const { rollout } = await server.group()
    return rollout?.state === 'done' && [...seen.values()].every(version => version === good)
  })
  tell(`all of them run ${good}\n${await table()}`)

  const bad = `${good.split('-')[0]!.replace(/\d+$/, patch => String(Number(patch) + 1))}`
  // The release is validly signed, so machines install it. Its containerd, like every Go program, exits at once.
  await maker.offer(bad, parts => ({ ...parts, words: [...parts.words, 'systemd.setenv=GOMEMLIMIT=wrong'] }))
  await until(`the server has ${bad}`, () => server.takes(bad))
  tell(`${bad} is set for the group, and never gets healthy`)
  await until('the roll-out is halted', async () => (await server.group()).rollout?.state === 'halted')
  const { rollout } = await server.group()
  tell(`the page says: ${rollout!.why}`)
  const offered: string[] = []
  for (const name of NAMES) {
    const { state, reason, history } = await server.machine(name)
    if (history.some(({ kind, version }) => kind === 'offered' && version === bad)) offered.push(name)
    tell(`${name}: ${state}${reason === undefined ? '' : `, ${reason.text}`}`)
    const log = history.find(({ kind, version }) => kind === 'failed' && version === bad)?.log
    if (log !== undefined) tell(`its last lines:\n${log}`)
  }
  tell(`${bad} was offered to ${offered.join(', ')} alone\n${await table()}`)
  prober.stop()
  lock.stop()
  tell(`the service was asked ${prober.asked} times, and did not answer ${prober.missed} times`)
  tell(`the lock was looked at ${lock.looked} times: at most ${lock.holdersMax} machine had it`)
  await maker.close()
  process.exitCode = prober.missed === 0 && lock.holdersMax <= 1 && offered.length === 1 ? 0 : 1
} finally {
  await updates?.close()
  await keeper.end()
}
