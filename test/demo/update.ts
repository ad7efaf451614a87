// `npm run demo:update` has an update server roll a release out to one machine and then to the other two, while a
// service with two instances keeps answering. A second release never becomes healthy and stops at the first machine.
// The demo uses real machines and the commands that an operator types.
// With `--without-server` the machines read a folder of static files, and the cluster alone stops the second release.

import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Releases } from '../vm/lib/releases.ts'
import {
  home,
  judge,
  keeper,
  keys,
  NAMES,
  orlop,
  releaseBad,
  releaseGood,
  releases,
  said,
  startService,
  table,
  until,
  untilAllRun,
} from './cluster.ts'
import { DemoServer } from './server.ts'
import { tell } from './tell.ts'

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

async function withServer(maker: Releases): Promise<boolean> {
  await using stack = new AsyncDisposableStack()
  const server = stack.adopt(await DemoServer.start(join(home, 'updates'), releases, orlop), own =>
    own.close(),
  )
  tell(`the update server answers at ${server.url}`)
  const watched = await startService(`server: ${server.forMachines}`)
  await hurryTimers()
  await until('all machines have asked the server', async () => {
    const known = await server.group().catch(() => undefined)
    return known?.machines === NAMES.length
  })
  await server.hurry()

  const good = await releaseGood()
  await until(`the server has ${good}`, () => server.takes(good))
  tell(`${good} is set for the group`)
  await untilAllRun(good, watched)
  await until('the roll-out is done', async () => (await server.group()).rollout?.state === 'done')

  const bad = await releaseBad(maker, good)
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
  return judge(watched) && offered.length === 1
}

async function withoutServer(maker: Releases): Promise<boolean> {
  const watched = await startService(`mirror: ${maker.mirror}`)
  const { lock } = watched
  const check = () =>
    Promise.all(NAMES.map(name => orlop(['ssh', name, '--', 'sudo update_engine_client -check_for_update'])))
  const good = await releaseGood()
  await check()
  await untilAllRun(good, watched)

  const bad = await releaseBad(maker, good)
  tell(`${bad} is in the channel, and never gets healthy`)
  await check()
  await until('the first machine gives it up', async () => lock.failed.has(bad) && lock.holders.length === 0)
  tell(`locksmithctl status\n${await said('core-01', 'locksmithctl status')}`)
  const refusal = `sudo journalctl --quiet -u 'locksmithd*' -o cat | grep -F '${bad} was rolled back' | tail -n 1`
  const tried: string[] = []
  for (const name of NAMES) {
    await until(`${name} knows of the failure`, async () => (await said(name, refusal)) !== '')
    tell(`${name}: ${(await said(name, refusal)).trim()}`)
    // The first boot, and the one into the good release.
    if (Number(await said(name, 'sudo journalctl --quiet --list-boots | wc -l')) !== 2) tried.push(name)
  }
  for (const name of tried)
    tell(
      `${name}, asked again: ${(await said(name, 'sudo update_engine_client -update 2>&1 | tail -n 1')).trim()}`,
    )
  tell(`${bad} was booted by ${tried.join(', ')} alone\n${await table()}`)
  return judge(watched) && tried.length === 1
}

try {
  const { values } = parseArgs({ options: { 'without-server': { type: 'boolean' } } })
  const maker = await Releases.open(releases, keys)
  const hasHeld = await (values['without-server'] ? withoutServer(maker) : withServer(maker))
  await maker.close()
  process.exitCode = hasHeld ? 0 : 1
} finally {
  await keeper.end()
}
