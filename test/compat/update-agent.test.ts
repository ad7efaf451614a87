// The agent and its client, on a bus of Debian's dbus-daemon.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import t from 'tap'
import { connectBus } from '#lib/dbus/host/connection.ts'
import { BUS_NAME, INTERFACE, OBJECT } from '../../update-engine/agent/bus.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { until } from '../fleet/lib/live.ts'
import { blocksOf, TestMachine } from '../lib/update/machine.ts'
import { openOriginals } from './lib/programs.ts'

const AGENT = join(import.meta.dirname, '../../update-engine/agent')
/** On a busy machine the agent gets the processor late. Other programs give the bus less time than this. */
const STARVED_MS = 6000
const tools = await openOriginals()

function start(t, file, args, env) {
  const child = spawn(file, args, { env, stdio: 'ignore' })
  const gone = once(child, 'exit')
  t.teardown(async () => {
    child.kill('SIGKILL')
    await gone
  })
}

t.test('the agent waits for a slow bus, names sloppy settings, and survives invalid calls', async t => {
  const folder = await ownFolder(t)
  const [socket, config] = [join(folder, 'bus'), join(folder, 'bus.conf')]
  await writeFile(
    config,
    `<busconfig><type>session</type><listen>unix:path=${socket}</listen><auth>EXTERNAL</auth><policy context="default">
<allow send_destination="*" eavesdrop="true"/><allow eavesdrop="true"/><allow own="*"/></policy></busconfig>`,
  )
  const daemon = tools.command('dbus-daemon', ['--nofork', `--config-file=${config}`])
  start(t, daemon.file, daemon.args, daemon.env)
  const open = () => connectBus([{ path: socket, isPeer: false }])
  await until(
    async () =>
      (await open().then(
        bus => bus.close(),
        () => 'not yet',
      )) === undefined,
  )
  const bus = await open()
  t.teardown(() => bus.close())
  const call = (member, signature = '', body = []) =>
    bus.call({ destination: BUS_NAME, path: OBJECT, interface: INTERFACE, member, signature, body })

  const machine = await TestMachine.make(blocksOf([1]), { slotBytes: 1 << 20, trusted: Buffer.alloc(0) })
  t.teardown(() => machine.remove())
  const env = { DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${socket}` }
  const slow = createServer(agent =>
    setTimeout(() => pipeline(agent, connect(socket), agent, () => {}), STARVED_MS),
  )
  await once(slow.listen(`${socket}-slow`), 'listening')
  t.teardown(() => void slow.close())
  start(t, process.execPath, [join(AGENT, 'main.ts'), '-root', machine.folder], {
    DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${socket}-slow`,
  })
  await until(() =>
    call('GetStatus').then(
      () => true,
      () => false,
    ),
  )

  for (const [signature, options, message] of [
    ['as', ['x'], /a dictionary/],
    ['a{ss}', [['taget', '1.0.0']], /unknown option "taget"/],
    ['a{ss}', [['retry', 'yes']], /true or false/],
  ])
    await t.rejects(call('AttemptUpdateWith', signature, [options]), message)

  await machine.write('etc/coreos/update.conf', Buffer.from('\ufeffGROUP=beta\r\nTARGT=1.\r\n', 'utf16le'))
  const client = (...words) =>
    new Promise(resolve =>
      execFile(process.execPath, [join(AGENT, 'client/main.ts'), ...words], { env }, (_, stdout, stderr) =>
        resolve({ stdout, stderr }),
      ),
    )
  const { stdout, stderr } = await client('-status', '-retry')
  t.match(stdout, /^(?:[A-Z_]+=\S+\n){5}$/)
  t.strictSame(stderr.split('\n'), [
    'warning: -retry is ignored with -status',
    'warning: /etc/coreos/update.conf: line 2: ignored: unknown key TARGT; did you mean TARGET?',
    '',
  ])

  const logged = []
  const broken = await open()
  t.teardown(() => broken.close())
  broken.onCall(
    () => Promise.reject(new Error('a bug')),
    error => logged.push(error.message),
  )
  await t.rejects(
    bus.call({ destination: broken.name, path: '/', interface: 'a.b', member: 'C' }),
    /internal error/,
  )
  t.strictSame(logged, ['a bug'])

  const checked = await client('-update', '-target=1.4')
  t.match(checked.stderr, /^warning: no version matches -target=1\.4: .*did you mean "1\.4\."/)
  t.match(checked.stdout, /CURRENT_OP=/, 'the agent checks all the same')
})
