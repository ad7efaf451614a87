// update_engine_client against an agent that ends at the wrong moment.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { FIRST_STATUS } from '../../update-engine/agent/status.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { FakeBus } from '../locksmith/lib.ts'

t.setTimeout(patience(60_000))

const CLIENT = join(import.meta.dirname, '../../update-engine/agent/client/main.ts')
const LOST = 'org.freedesktop.DBus.Error.NoReply'
const details = (operation, isBusy) => ['s', JSON.stringify({ ...FIRST_STATUS, operation, isBusy })]

/** Runs `-update` on a bus that gives each method's answers in turn. */
async function update(t, answers, words = ['-update']) {
  const bus = await FakeBus.open(t, await ownFolder(t))
  bus.answers.get = name => answers[name]?.shift()
  return await new Promise(resolve =>
    execFile(process.execPath, [CLIENT, ...words], { env: bus.env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr, calls: bus.heard.length }),
    ),
  )
}

t.test('a call that an exiting agent lost is made again', async t => {
  const GetDetails = [details('DOWNLOADING', true), details('UPDATED_NEED_REBOOT', false)]
  t.match(await update(t, { AttemptUpdate: [LOST], GetDetails }), {
    code: 0,
    stdout: /NEED_REBOOT/,
    calls: 4,
  })
  t.match(await update(t, { AttemptUpdate: Array(9).fill(LOST) }), { code: 1, calls: 3 }, 'but not for ever')
})

t.test('the client waits for an agent that starts slowly', async t => {
  const AttemptUpdate = Array(5).fill('org.freedesktop.DBus.Error.TimedOut')
  const seen = await update(t, { AttemptUpdate, GetDetails: [details('IDLE', false)] })
  t.match(seen, { code: 0, stderr: /^(waiting for update_engine to start\n){5}$/ })
})

t.test('the client waits for its own check when another runs before it', async t => {
  const GetDetails = [details('UPDATED_NEED_REBOOT', true), details('IDLE', true), details('IDLE', false)]
  t.match(await update(t, { GetDetails }), { code: 0, calls: 4 })
})

t.test('the client does not wait for an update whose agent has died', async t => {
  const GetDetails = [details('DOWNLOADING', true), LOST, details('DOWNLOADING', false)]
  t.match(await update(t, { GetDetails }), { code: 1, stderr: /exited during the update; run this again/ })
})

t.test('a dry run only asks for the status', async t => {
  const plans = {
    '-update -target=1.2.0': /^To install: version 1.2.0, if the channel offers it.*\nTo restart: /,
    '-check_for_update': /^To install: a newer version/,
    '-status -reset_status': /^To cancel: /,
  }
  for (const [line, stdout] of Object.entries(plans)) {
    const words = [...line.split(' '), '-dry-run', '-yes']
    t.match(
      await update(t, { GetDetails: [details('IDLE', false)] }, words),
      { code: 0, stdout, calls: 1 },
      line,
    )
  }
})
