// The original's etcdctl and ours run the same commands, each against a fresh original server, and must give the same
// output, errors and status. Then the original's etcdctl runs against our server. script/*.txt holds the original's
// answers; ORLOP_RECORD=1 records them again. The same run compares a server in ORLOP_ETCD_SERVER with the original.

import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { type Client, ownClient, programClient } from './lib/client.ts'
import { play, readScripts, recordScript, type Script } from './lib/play.ts'
import { findOriginals } from './lib/programs.ts'
import { formatScript, parseScript, type Step, stepsOf } from './lib/script.ts'
import { startServer } from './lib/server.ts'

/** Beside other work on a slow machine; the passwords of users alone take seconds to hash. */
const TIMEOUT_MS = 180_000
t.setTimeout(patience(TIMEOUT_MS))

const { etcdctl, server } = await findOriginals(process.env)
const scripts = await readScripts()

/** Ours, as it is started from the checkout. */
const OURS = [
  '--disable-warning=ExperimentalWarning',
  join(import.meta.dirname, '../../daemons/etcd/main.ts'),
]

async function answersOf(script: Script, client: Client, file: string, words = ['--enable-v2']) {
  const running = await startServer(file, words)
  try {
    return await play(script, client, running)
  } finally {
    await running.stop()
  }
}

t.test('scripts are read and written alike', t => {
  for (const { name, items } of scripts) {
    const text = formatScript(items, new Map())
    t.equal(formatScript(parseScript(text, name), new Map()), text, name)
  }
  t.ok(scripts.flatMap(({ items }) => stepsOf(items)).length > 100, 'more than a hundred commands')
  t.throws(() => parseScript('> x', 'f'), /f:1: no command/)
  t.throws(() => parseScript('$ a\nx', 'f'), /f:2: not a line/)
  t.end()
})

for (const script of scripts) {
  t.test(script.name, async t => {
    const theirs = await answersOf(script, programClient(etcdctl), server)
    if (process.env.ORLOP_RECORD === '1') await recordScript(script, theirs)
    const ours = await answersOf(script, ownClient, server)
    for (const step of stepsOf(script.items)) {
      if (process.env.ORLOP_RECORD !== '1')
        t.strictSame(theirs.get(step), step.expected, `original: ${title(step)}`)
      t.strictSame(ours.get(step), theirs.get(step), `ours: ${title(step)}`)
    }
  })
}

for (const script of scripts) {
  t.test(`${script.name} by the original's client, from our server`, async t => {
    const answers = await answersOf(script, programClient(etcdctl), process.execPath, OURS)
    for (const step of stepsOf(script.items)) t.strictSame(answers.get(step), step.expected, title(step))
  })
}

function title({ line }: Step): string {
  return line.replaceAll('#', '\\#')
}
