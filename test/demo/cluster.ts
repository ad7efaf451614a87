import { spawn } from 'node:child_process'
import { mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { MachineStatus } from '../../build/cli/host/status.ts'
import { ROOT } from '../vm/lib/image.ts'
import { keepMachines } from '../vm/lib/keeper.ts'
import type { Releases } from '../vm/lib/releases.ts'
import { tell } from './tell.ts'
import { LockWatch, Prober } from './watches.ts'

/** The machines of the demo. */
export const NAMES = ['core-01', 'core-02', 'core-03']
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

/** The demo keeps all its files here. */
export const home = await mkdtemp(join(tmpdir(), 'orlop-demo-'))
/** The folder of the signing keys. */
export const keys = join(home, 'keys')
/** The release folder. */
export const releases = join(home, 'releases')
const env = { ...process.env, ORLOP_HOME: join(home, 'machines'), ORLOP_KEYS: keys }
/** `keeper` ends the machines, however the demo ends. */
export const keeper = keepMachines(env.ORLOP_HOME)

/** `orlop` runs an `orlop` command. @throws Error with the command's output when it fails */
export async function orlop(words: readonly string[], input = ''): Promise<string> {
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
export async function said(name: string, command: string): Promise<string> {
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

/** `until` polls a condition. @throws Error after `ROUND_MS_MAX` */
export async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + ROUND_MS_MAX
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`${what}: not within ${ROUND_MS_MAX / 60_000} minutes`)
    await new Promise(resolve => setTimeout(resolve, LOOK_MS))
  }
}

async function startCluster(source: string): Promise<void> {
  const sample = await readFile(join(ROOT, 'image/examples/user-data'), 'utf8')
  // etcd listens on the port that this host reaches, too.
  const open = sample
    .replace(/listen-client-urls: .*/, 'listen-client-urls: http://0.0.0.0:2379')
    .replace('# allow:', 'allow:')
  await writeFile(join(home, 'user-data'), open.replace('  update:\n', `  update:\n    ${source}\n`))
  await writeFile(
    join(home, 'config'),
    `user_data: user-data\nforwarded_ports:\n  8080: ${WEB_PORT}\n  2379: ${ETCD_PORT}\n`,
  )
  await orlop(['up', '--config', join(home, 'config')])
}

/** `table` lists what each machine runs, and what that version cost it. */
export async function table(): Promise<string> {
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

/** `Watched` holds the observers of a running cluster, and the version that it began with. */
export interface Watched {
  first: string
  prober: Prober
  lock: LockWatch
}

/**
 * `startService` starts three machines and a service of two instances, and begins to watch them.
 *
 * @param source the line of cloud-config that says where releases come from
 */
export async function startService(source: string): Promise<Watched> {
  tell('starting three machines')
  await startCluster(source)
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
  return { first, prober, lock }
}

/** `releaseGood` releases this checkout, and returns the version. */
export async function releaseGood(): Promise<string> {
  tell('npm run orlop -- release')
  return /release (\S+),/.exec(await orlop(['release', '--out', releases]))![1]!
}

/** `releaseBad` releases a version above `good` that never gets healthy, and returns it. */
export async function releaseBad(maker: Releases, good: string): Promise<string> {
  const bad = `${good.split('-')[0]!.replace(/\d+$/, patch => String(Number(patch) + 1))}`
  // The release is validly signed, so machines install it. Its containerd, like every Go program, exits at once.
  await maker.offer(bad, parts => ({ ...parts, words: [...parts.words, 'systemd.setenv=GOMEMLIMIT=wrong'] }))
  return bad
}

/** `untilAllRun` reports each machine's new version, until all run `good` and the lock is free. */
export async function untilAllRun(good: string, { first, lock }: Watched): Promise<void> {
  const seen = new Map(NAMES.map(name => [name, first]))
  await until(`three machines with ${good}`, async () => {
    for (const [name, version] of await versions()) {
      if (version !== '' && version !== seen.get(name)) tell(`${name} runs ${version}`)
      if (version !== '') seen.set(name, version)
    }
    return lock.holders.length === 0 && [...seen.values()].every(version => version === good)
  })
  tell(`all of them run ${good}\n${await table()}`)
}

/** `judge` stops the observers, and returns whether the service and the lock held. */
export function judge({ prober, lock }: Watched): boolean {
  prober.stop()
  lock.stop()
  tell(`the service was asked ${prober.asked} times, and did not answer ${prober.missed} times`)
  tell(`the lock was looked at ${lock.looked} times: at most ${lock.holdersMax} machine had it`)
  return prober.missed === 0 && lock.holdersMax <= 1
}
