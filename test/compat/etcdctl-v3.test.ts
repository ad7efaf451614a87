// The original's etcdctl 3.5 and ours run the commands of script-v3/*.txt, each against a fresh original server and a
// fresh one of ours. All four must give the recorded output, errors and status. ORLOP_RECORD=1 records them again.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { ownFolder } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { type Client, ownClient, programClient, runLine } from './lib/client.ts'
import { recordScript, type Script } from './lib/play.ts'
import { playV3, readScriptsV3 } from './lib/play-v3.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { type Answer, type Step, stepsOf } from './lib/script.ts'
import { type Server, startServer } from './lib/server.ts'

t.setTimeout(patience(300_000))

const originals = await findOriginalsV3()
const scripts = await readScriptsV3()
const DAEMONS = join(import.meta.dirname, '../../daemons')
const CLIENTS = { 'the original etcdctl': programClient(originals.etcdctl), 'our etcdctl': ownClient }
const SERVERS = {
  'the original server': (flags: string[]) => startServer(originals.server, ['--enable-v2', ...flags]),
  'our server': (flags: string[]) => startServer(process.execPath, [join(DAEMONS, 'etcd/main.ts'), ...flags]),
}
/** The errors in which our server differs, by command. docs/etcdctl.md names each. */
const OUR_ERRORS = new Map([
  ['$ defrag --user ann:a', 'Failed to defragment etcd member[{client}] (etcdserver: permission denied)\n'],
])

async function answersOf(
  t: Test,
  script: Script,
  client: Client,
  start: (flags: string[]) => Promise<Server>,
) {
  const server = await start([
    '--bcrypt-cost=4',
    ...(script.name === 'quota.txt' ? ['--quota-backend-bytes=1'] : []),
  ])
  try {
    return await playV3(script, client, server, await ownFolder(t))
  } finally {
    await server.stop()
  }
}

function expected(step: Step, server: string): Answer {
  const err = server === 'our server' ? OUR_ERRORS.get(step.line) : undefined
  return err === undefined ? step.expected : { ...step.expected, err }
}

if (process.env.ORLOP_RECORD === '1') {
  for (const script of scripts)
    await recordScript(
      script,
      await answersOf(t, script, CLIENTS['the original etcdctl'], SERVERS['the original server']),
    )
  scripts.splice(0, scripts.length, ...(await readScriptsV3()))
}

t.ok(scripts.flatMap(({ items }) => stepsOf(items)).length >= 500, 'at least 500 commands')

for (const [server, start] of Object.entries(SERVERS))
  for (const [name, client] of Object.entries(CLIENTS))
    for (const script of scripts)
      t.test(`${script.name} by ${name} at ${server}`, async t => {
        const answers = await answersOf(t, script, client, start)
        for (const step of stepsOf(script.items))
          t.strictSame(answers.get(step), expected(step, server), step.line.replaceAll('#', '\\#'))
      })

t.test('from one server, both print the same bytes, with nothing normalised', async t => {
  const server = await SERVERS['the original server']([])
  t.teardown(() => server.stop())
  const env = { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: server.client, PATH: process.env.PATH! }
  const binary = Buffer.from([0xff, 0, 0xc3, 0xa9, 0xe2, 0x82, 0x0a, 0x7f])
  const run = (file: string, words: string[], input = Buffer.alloc(0)) => {
    const { stdout, status } = spawnSync(file, words, { env, input })
    return { out: stdout.toString('latin1'), status }
  }
  const ours = (words: string[], input?: Buffer<ArrayBuffer>) =>
    run(process.execPath, [join(DAEMONS, 'etcdctl/main.ts'), ...words], input)
  t.strictSame(ours(['put', 'k'], binary), { out: 'OK\n', status: 0 })
  t.equal(run(originals.etcdctl, ['get', 'k']).out, `k\n${binary.toString('latin1')}\n`)
  for (const line of ['get k', 'get k -w protobuf'])
    t.strictSame(ours(line.split(' ')), run(originals.etcdctl, line.split(' ')), line)
  await runLine(ownClient, 'role add r', env)
  await runLine(ownClient, "role grant-permission r read '' --prefix", env)
  await runLine(ownClient, 'member add new --learner --peer-urls http://127.0.0.1:1', env)
  const lines = ['simple', 'json', 'fields', 'table'].flatMap(format =>
    ['get k', 'member list', 'member list --hex', 'endpoint hashkv', 'role get r'].map(
      line => `${line} -w ${format}`,
    ),
  )
  for (const line of lines)
    t.strictSame(
      await runLine(ownClient, line, env),
      await runLine(CLIENTS['the original etcdctl'], line, env),
      line,
    )
})
