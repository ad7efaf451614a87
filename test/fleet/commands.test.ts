// These tests cover rules of single commands that the demonstration does not reach.

import { spawn } from 'node:child_process'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { Registry } from '#lib/fleet/registry/registry.ts'
import { type CommandOptions, LiveFleet, type Result, until } from './lib/live.ts'

const UNIT = '[Unit]\nDescription=One\n\n[Service]\nExecStart=/bin/sleep 1000\n'
const FLEETCTL = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')

const fleet = await LiveFleet.open()
t.teardown(() => fleet.close())
const a = await fleet.add('a')
const b = await fleet.add('b')
const run = (words: string, files: Record<string, string> = {}, more: CommandOptions = {}): Promise<Result> =>
  fleet.fleetctl(words.split(' '), { files, ...more })
const starts = (name: string): number => (a.systemd.starts.get(name) ?? 0) + (b.systemd.starts.get(name) ?? 0)

for (const driver of ['API', 'etcd'] as const) {
  t.test(`what failed before is not what fails now, by ${driver}`, async t => {
    const text = (value: string): Record<string, string> => ({
      'f.service': `${UNIT.replace('1000', value)}\n[X-Fleet]\nMachineID=${a.id}\n`,
    })
    const failed = { status: 1, err: /Unit f\.service has failed; see: fleetctl journal f\.service/ }
    a.systemd.failing.add('start f.service')
    t.match(
      await run('start f.service', text('1'), { driver }),
      { status: 1, err: /Unit f\.service has failed: start of f\.service is refused\n/ },
      'what systemd has against it stands in no journal',
    )
    a.systemd.failing.clear()
    t.match(
      await run('start --replace f.service', text('2'), { driver }),
      { status: 0, err: '' },
      'with another text it runs',
    )
    // Once or twice: the machine may have tried the old text once more, which systemd did not refuse any longer.
    const before = starts('f.service')
    t.ok(before >= 1)
    t.match(await run('start --replace f.service', text('3'), { driver }), { status: 0, err: '' })
    t.equal(starts('f.service'), before + 1, 'and has the new text when the command ends')

    a.systemd.end('f.service', 'failed', 'failed')
    await until(async () => (await run('list-units --no-legend --fields=active')).out === 'failed\n')
    t.match(await run('start f.service', text('3'), { driver }), failed)
    t.match(await run('stop f.service', {}, { driver }), { status: 0 })
    a.systemd.end('f.service', 'failed', 'failed')
    await until(async () => (await run('list-units --no-legend --fields=active')).out === 'failed\n')
    t.match(
      await run('start f.service', text('3'), { driver }),
      { status: 0, err: '' },
      'it is started again',
    )
    t.equal(starts('f.service'), before + 2)

    a.systemd.failing.add('link f.service')
    t.match(await run('destroy f.service', {}, { driver }), { status: 0 })
    t.match(
      await run('load f.service', text('4'), { driver }),
      {
        status: 1,
        err: /Unit f\.service has failed: link of f\.service is refused\n/,
      },
      'systemd refuses its text',
    )
    a.systemd.failing.clear()
    t.match(await run('destroy f.service', {}, { driver }), { status: 0 })
    a.systemd.starts.clear()
  })

  t.test(`units are created in their order as far as they can be, by ${driver}`, async t => {
    const names = Array.from({ length: 40 }, (_, number) => `many${number}.service`)
    const files = Object.fromEntries(names.map(name => [name, UNIT]))
    const broken = { ...files, 'many30.service': '[Unit\n' }
    const told = (some: readonly string[]): string => some.map(name => `Unit ${name} inactive\n`).join('')
    t.match(await run(`submit ${names.join(' ')}`, broken, { driver }), {
      status: 1,
      out: told(names.slice(0, 30)),
      err: /^Error creating units: many30\.service: line 1: [^\n]*\n$/,
    })
    const list = (await run('list-unit-files --no-legend', {}, { driver })).out
    t.strictSame(
      names.filter(name => list.includes(`${name}\t`)),
      names.slice(0, 30),
      'none after the one with which something is wrong',
    )
    t.match(await run(`submit ${names.join(' ')} many0.service`, files, { driver }), {
      status: 0,
      out: told(names.slice(30)),
      err: '',
    })
    t.match(await run(`destroy ${names.join(' ')}`, {}, { driver }), { status: 0 })
  })

  t.test(`not to wait, by ${driver}`, async t => {
    const files = { 'n.service': UNIT }
    t.strictSame(
      (await run('load --no-block n.service', files, { driver })).out,
      'Unit n.service inactive\nTriggered unit n.service load\n',
    )
    t.strictSame(
      (await run('start --no-block n.service', files, { driver })).out,
      'Triggered unit n.service start\n',
    )
    await until(() => starts('n.service') > 0)
    await until(async () => (await run('list-unit-files --no-legend --fields=state')).out === 'launched\n')
    t.match(await run('stop --no-block n', files, { driver }), {
      out: 'Triggered unit n.service stop\n',
      err: 'Successfully stopped units [n.service].\n',
    })
    t.match(await run('unload --no-block n', files, { driver }), {
      out: 'Triggered unit n.service unload\n',
      err: 'Successfully unloaded units [n.service].\n',
    })
    t.strictSame(await run('destroy --no-block n', files, { driver }), {
      status: 0,
      out: 'Destroyed n.service\n',
      err: '',
      ran: [],
    })
    const nowhere = { 'w.service': `${UNIT}\n[X-Fleet]\nMachineID=nobody\n` }
    t.match(await run('load --block-attempts=1 w.service', nowhere, { driver }), {
      status: 1,
      out: 'Unit w.service inactive\n',
      err: /^Unit w\.service cannot be placed: .*\nError waiting for units: timed out waiting for unit w\.service to report state loaded\nError waiting for unit states, exit status: 1\n$/,
    })
    t.match(await run('destroy w', {}, { driver }), { status: 0 })
  })
}

t.test('a file is the same unit however it was saved', async t => {
  const text = `# für alle\n${UNIT}`
  const forms: [what: string, file: Uint8Array][] = [
    ['UTF-16 of Windows', Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['a comment in an old code page', Buffer.from(text, 'latin1')],
    ['blanks at the ends', Buffer.from(text.replaceAll('\n', ' \n'))],
  ]
  await run('submit w.service', { 'w.service': UNIT })
  for (const [what, file] of forms) {
    const files = { 'w.service': file }
    t.match(
      await fleet.fleetctl(['submit', '--replace', 'w.service'], { files }),
      { status: 0, out: 'Found same Unit(w.service) in Registry, nothing to do\n', err: '' },
      what,
    )
  }
  const old = { 'w.service': Buffer.from(UNIT.replace('One', 'Für alle'), 'latin1') }
  t.match(await fleet.fleetctl(['update', 'w.service'], { files: old }), {
    status: 1,
    err: /^w\.service: line 2: is not UTF-8 but an older code page: byte FC \('ü' in Windows-1252\); save it as UTF-8\n$/,
  })
  await run('destroy w')
})

t.test('a table has the columns that it is asked for', async t => {
  await run('start one.service', { 'one.service': `${UNIT}\n[X-Fleet]\nMachineID=${a.id}\n` })
  const listed = await run('list-unit-files --fields=unit,desc,global,tmachine')
  t.equal(listed.err, 'WARN: field tmachine is deprecated, use target\n')
  t.equal(listed.out, 'UNIT\t\tDESC\tGLOBAL\tTMACHINE\none.service\tOne\tfalse\taaaaaaaa.../10.0.0.1\n')
  t.equal((await run('list-units --fields=load,hash,sub --no-legend')).out.split('\t')[1]!.length, 7)
  t.match(await run('list-unit'), {
    status: 2,
    err: /^unknown command "list-unit" for "fleetctl"; it may be list-unit-files, list-units\n$/,
  })
  t.match(
    (await run('list-units --help')).out,
    /^NAME:\n\tfleetctl list-units - .*\n\nUSAGE:\n\t.*\n\nDESCRIPTION:\n\t[\s\S]*\nOPTIONS:\n\t--fields[\s\S]*\nGLOBAL OPTIONS:\n\t--endpoint/,
  )
  t.equal((await run('list-units --h')).out, (await run('help list-units')).out)
  t.equal((await run('--version list-units')).out, 'fleetctl version v1.0.0-orlop\n')
})

t.test('other machines', async t => {
  const ssh = (words: string, more: CommandOptions = {}): Promise<Result> => run(`ssh ${words}`, {}, more)
  t.match(await ssh('zz'), { status: 1, err: 'Unable to proceed: could not find matching unit or machine\n' })
  t.match(await ssh('--machine a --unit b'), {
    status: 1,
    err: 'Both machine and unit flags provided, please specify only one.\n',
  })
  t.match(await ssh('--machine zz uptime'), { status: 1, err: 'no machine has an ID that begins with zz\n' })
  t.match(await ssh('--unit none uptime'), { status: 1, err: 'Unit none.service does not exist.\n' })
  t.match((await ssh('--unit one -- ls -l')).ran[0], /core@10\.0\.0\.1 -- ls -l$/)
  t.match((await ssh('bbbb ls -l')).ran[0], /core@10\.0\.0\.2 -- ls -l$/)
  t.match((await ssh('one.service')).ran[0], /core@10\.0\.0\.1$/)
  t.match(await ssh('bbbb false', { programStatus: 7 }), { status: 7 }, 'its status is ours')
  await run('submit bbbb.service idle.service', { 'bbbb.service': UNIT, 'idle.service': UNIT })
  t.match(await ssh('bbbb'), {
    status: 1,
    err: /^ambiguous argument, both machine and unit found for `bbbb`\.\n.*--machine or --unit/,
  })
  t.match(await ssh('idle'), { status: 1, err: 'Unit idle.service does not appear to be loaded.\n' })
  t.match(await run('status idle'), { status: 1, err: 'Unit idle.service does not appear to be loaded.\n' })
  t.match(await run('journal idle'), { status: 1, err: 'Unit idle.service does not appear to be running.\n' })
  t.strictSame(await run('status one idle'), {
    status: 1,
    out: 'one.service on a: active\n',
    err: 'Unit idle.service does not appear to be loaded.\n',
    ran: [],
  })
  t.match(
    await run('status --ssh one one', {}, { programStatus: 3 }),
    { status: 3, ran: [/systemctl status/] },
    'the first that is not well ends it',
  )
  t.match(
    (await run('journal --ssh --sudo --lines=5 --output=cat -f one')).ran[0],
    /-- sudo journalctl --unit one\.service --no-pager -n 5 --output cat -f$/,
  )
  t.match(
    (await run('journal one', {}, { machineId: a.id })).ran[0],
    'journalctl --unit one.service --no-pager -n 10 --output short',
  )
  t.match((await run('status --ssh --ssh-port=2022 one')).ran[0], / -p 2022 core@10\.0\.0\.1 -- systemctl/)
  await run('destroy one bbbb idle')
})

t.test('a unit that was destroyed meanwhile leaves nothing behind', async t => {
  const client = await fleet.connect()
  t.teardown(() => client.close())
  const registry = new Registry(client.keys, new Keys('/_coreos.com/fleet/'))
  t.equal(await registry.setDesired('ghost.service', 'launched'), undefined)
  await t.rejects(client.keys.get('/_coreos.com/fleet/job/ghost.service'), { code: 100 })
  await run('submit half.service', { 'half.service': UNIT })
  await client.keys.delete('/_coreos.com/fleet/job/half.service/target-state')
  t.match(await run('start half', {}, { driver: 'etcd' }), {
    status: 0,
    out: /^Unit half\.service launched on/,
  })
  t.match(await run('destroy half'), { status: 0 })
})

t.test('nobody reads any more', async t => {
  const words = `${process.execPath} --disable-warning=ExperimentalWarning ${FLEETCTL} --endpoint unix://${fleet.socketOf('a')} events`
  const child = spawn('sh', ['-c', `(${words}; echo "status $?" >&2) | head -n 1`], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let err = ''
  child.stderr.on('data', (data: Buffer) => {
    err += data.toString()
  })
  await until(async () => {
    await run('submit e.service', { 'e.service': UNIT })
    await run('destroy e.service')
    return err.includes('status')
  })
  t.equal(err, 'status 0\n')
})

t.test('fd-forward joins the standard streams with a socket', async t => {
  const path = join(fleet.folder, 'echo.sock')
  const server = createServer({ allowHalfOpen: true }, socket => socket.pipe(socket))
  await new Promise<void>(resolve => server.listen(path, resolve))
  t.teardown(() => void server.close())
  const forward = async (
    ...words: string[]
  ): Promise<{ status: number | null; out: string; err: string }> => {
    const child = spawn(process.execPath, [
      '--disable-warning=ExperimentalWarning',
      FLEETCTL,
      'fd-forward',
      ...words,
    ])
    let [out, err] = ['', '']
    child.stdout.on('data', (data: Buffer) => {
      out += data.toString()
    })
    child.stderr.on('data', (data: Buffer) => {
      err += data.toString()
    })
    child.stdin.on('error', () => {})
    child.stdin.end('hello')
    const status = await new Promise<number | null>(resolve => child.once('close', resolve))
    return { status, out, err }
  }
  const [joined, nowhere, wordless] = await Promise.all([forward(path), forward('/none'), forward()])
  t.strictSame(joined, { status: 0, out: 'hello', err: '' })
  t.match(nowhere, { status: 1, out: '', err: /^Failed dialing remote address: .*ENOENT.*\n$/ })
  t.match(wordless, { status: 1, err: 'Provide a single argument\n' })
})
