// Global units run on every eligible machine. Commands wait for all machines, and report each one that fails.

import t from 'tap'
import { LiveFleet, type Result, until } from './lib/live.ts'

const UNIT = '[Unit]\nDescription=One\n\n[Service]\nExecStart=/bin/sleep 1000\n'
const GLOBAL = `${UNIT}\n[X-Fleet]\nGlobal=true\n`

const fleet = await LiveFleet.open()
t.teardown(() => fleet.close())
const a = await fleet.add('a')
const b = await fleet.add('b')
const starts = (name: string): number => (a.systemd.starts.get(name) ?? 0) + (b.systemd.starts.get(name) ?? 0)

for (const driver of ['API', 'etcd'] as const) {
  const run = (words: string, files: Record<string, string> = {}): Promise<Result> =>
    fleet.fleetctl(words.split(' '), { files, driver })

  t.test(`a global unit is updated in place, by ${driver}`, async t => {
    t.match(await run('start g.service', { 'g.service': GLOBAL }), { status: 0 })
    const before = starts('g.service')
    t.match(await run('update g.service', { 'g.service': GLOBAL.replace('One', 'Two') }), {
      status: 0,
      out: 'Unit g.service updated\nUnit g.service launched\n',
      err: '',
    })
    t.equal(starts('g.service'), before + 2)
    t.match(await run('restart g.service'), { status: 0, out: 'Unit g.service launched\n' })
    t.equal(starts('g.service'), before + 4)
    t.match(await run('journal g'), {
      status: 1,
      err: /^Unable to retrieve journal of global unit g\.service; choose a machine with --machine\.\n$/,
    })
    t.match(await run('stop g'), { status: 0, out: 'Triggered global unit g.service stop\n' })
    t.match(await run('destroy g'), { status: 0 })
  })

  t.test(`a global unit is waited for on all machines that can run it, by ${driver}`, async t => {
    const start = (more: string, ...words: string[]): Promise<Result> =>
      run(['start', ...words, 'g.service'].join(' '), { 'g.service': `${GLOBAL}${more}` })
    b.systemd.failing.add('start g.service')
    t.match(await start(''), {
      status: 1,
      err: /^Error waiting for units: Unit g\.service has failed on machine bbbbbbbb\.\.\.: start of g\.service is refused\n/,
    })
    b.systemd.failing.clear()
    t.match(await run('stop g'), {
      status: 0,
      err: 'Successfully stopped units [g.service].\n',
    })
    t.match(await start(''), { status: 0, out: /^Triggered global .*\nUnit g\.service launched\n$/ })
    t.ok([a, b].every(({ systemd }) => systemd.running.includes('g.service')))
    b.systemd.end('g.service', 'failed', 'failed')
    await until(async () => (await run('list-units --no-legend')).out.includes('failed'))
    t.match(await start(''), {
      status: 1,
      err: /has failed on machine bbbbbbbb\.\.\.; see: fleetctl journal --machine=bbbbbbbb g\.service\n/,
    })
    t.match(await run('unload g'), { status: 0, out: /Unit g\.service inactive\n$/ })
    t.equal((await run('list-units --no-legend')).out, '')
    t.match(
      await run('stop g'),
      { status: 1, err: 'Unable to stop unit g.service in state inactive\n' },
      'which would load it',
    )
    t.match(await run('destroy g'), { status: 0 })
    t.match(
      await start('MachineMetadata=disk=tape\n', '--block-attempts=1'),
      {
        status: 1,
        err: /^Unit g\.service runs nowhere: it is global, and no machine can run it: each of 2 machines lacks the metadata disk=tape\nError waiting for units: timed out waiting for unit g\.service/,
      },
      'no machine has what it asks for',
    )
    t.match(await run('destroy g'), { status: 0 })
  })
}
