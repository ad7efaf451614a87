// Units that are made of a template.

import t from 'tap'
import { type CommandOptions, LiveFleet, type Result } from './lib/live.ts'

const UNIT = '[Unit]\nDescription=One\n\n[Service]\nExecStart=/bin/sleep 1000\n'
const OTHER = UNIT.replace('One', 'Two')
const templates = { 't@.service': UNIT }

const fleet = await LiveFleet.open()
t.teardown(() => fleet.close())
const a = await fleet.add('a')
const b = await fleet.add('b')
const run = (words: string, files: Record<string, string> = {}, more: CommandOptions = {}): Promise<Result> =>
  fleet.fleetctl(words.split(' '), { files, ...more })
const starts = (name: string): number => (a.systemd.starts.get(name) ?? 0) + (b.systemd.starts.get(name) ?? 0)

for (const driver of ['API', 'etcd'] as const) {
  t.test(`a template stands for what was made of it, by ${driver}`, async t => {
    const names = ['t@1.service', 't@2.service', 't@3.service']
    t.match(await run(`submit t@.service ${names.join(' ')} t@4.service`, templates, { driver }), {
      status: 0,
    })
    t.match(await run(`start ${names.join(' ')}`, {}, { driver }), { status: 0, err: '' })
    const before = names.map(starts)
    const rolled = await run('restart --rolling t@.service', {}, { driver })
    t.match(rolled, { status: 0, err: 'Unable to restart unit t@4.service in state inactive\n' })
    t.strictSame(rolled.out.match(/t@\d/g), ['t@1', 't@2', 't@3'], 'one after the other')
    t.strictSame(
      names.map(starts),
      before.map(count => count + 1),
    )

    const updated = await run('update --rolling t@.service', { 't@.service': OTHER }, { driver })
    t.match(updated, { status: 0, err: '' })
    t.match(
      updated.out,
      /^Unit t@\.service updated\nUnit t@1\.service updated\nUnit t@1\.service launched on \S+\nUnit t@2\.service updated\nUnit t@2\.service launched on \S+\nUnit t@3\.service updated\nUnit t@3\.service launched on \S+\nUnit t@4\.service updated\n$/,
    )
    for (const name of ['t@.service', ...names, 't@4.service']) t.equal((await run(`cat ${name}`)).out, OTHER)
    t.strictSame(
      names.map(starts),
      before.map(count => count + 2),
    )

    // The command stops at the first unit that does not come up again. The others keep their text.
    for (const { systemd } of [a, b]) systemd.failing.add('restart t@2.service')
    const stuck = await run('update --rolling t@.service', templates, { driver })
    t.match(stuck, {
      status: 1,
      err: /^Error waiting for units: Unit t@2\.service has failed: restart of t@2\.service is refused\n$/,
    })
    t.equal((await run('cat t@1')).out, UNIT)
    t.equal((await run('cat t@3')).out, OTHER)
    for (const { systemd } of [a, b]) systemd.failing.clear()
    t.match(await run('destroy t@', {}, { driver }), { status: 0 })
    t.match(await run('restart --rolling t@', {}, { driver }), { status: 0, out: /t@1.*\n.*t@2.*\n.*t@3/ })
    t.match(
      await run('update t@.service', templates, { driver }),
      { status: 0, out: /^Found same Unit\(t@1.*\nFound same Unit\(t@2.*\nUnit t@3\.service updated\n/ },
      'what was made of it is there also without it',
    )
    t.match(await run('restart s@', {}, { driver }), { status: 0, err: 'Units not found in registry\n' })
    t.match(await run('update none.service', { 'none.service': UNIT }, { driver }), {
      status: 1,
      err: 'Unit none.service does not exist; fleetctl submit creates it\n',
    })
    t.match(await run('update t@1.service', {}, { driver }), {
      status: 1,
      err: 't@1.service: no such file\n',
    })
    t.match(await run('destroy t@1 t@2 t@3 t@4', {}, { driver }), { status: 0, err: '' })
  })
}

t.test('an instance gets the text of the local template where that is wanted', async t => {
  const newer = { 't@.service': OTHER }
  await run('submit t@.service', templates)
  t.match(await run('submit t@1.service', newer), {
    status: 0,
    err: 'WARNING: Unit t@.service in registry differs from local template unit file t@.service. Add --replace to override.\n',
  })
  t.equal((await run('cat t@1')).out, UNIT)
  t.match(await run('submit --replace t@1.service t@2.service', newer), {
    status: 0,
    out: 'Unit t@1.service inactive\nUnit t@2.service inactive\n',
    err: /^(WARNING: .* The registry is unchanged; fleetctl submit --replace t@\.service replaces the template too\.\n){2}$/,
  })
  for (const name of ['t@1', 't@2']) t.equal((await run(`cat ${name}`)).out, OTHER)
  t.equal((await run('cat t@')).out, UNIT, 'the template itself was not named')
  await run('destroy t@ t@1 t@2')
})
