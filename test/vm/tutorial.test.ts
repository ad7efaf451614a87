// These tests type docs/tutorial.md from its first command to its last, and save the files that it shows.

import { once } from 'node:events'
import { mkdtemp } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { openReader } from './lib/reader.ts'
import { Readme } from './lib/readme.ts'

const ANYWHERE = { anyMachine: true }
const ASK_EACH_MS = 500

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
// Port 8080 may be taken on this host.
const port = await freePort()
const page = new Readme(await openReader(home), 'docs/tutorial.md', { 8080: `${port}` })

// A command that fails ends the test. Other output than the page's does not, so one run shows all differences.
await t.test('from the start to a restore', { timeout: 0 }, async t => {
  t.comment('start')
  await type(t, 'alias', 'mkdir', 'cat > config', 'orlop up', 'extension install')

  t.comment('deploy')
  await type(t, 'cat > counter/', 'cat > web/', 'cat > compose.yaml', 'chmod', 'deploy')

  t.comment('route')
  await type(t, '--route', 'curl', 'logs')

  t.comment('a bad version, and a good one')
  await type(t, 'sed')
  await underRequests(t, page.type(t, 'broken.yaml', { ...ANYWHERE, status: 1 }))
  await type(t, 'curl', 'sed')
  await underRequests(t, type(t, 'deploy'))

  t.comment('a lost machine')
  await type(t, 'backup', 'curl', 'suspend')
  await orlop.until('both instances on the other machines', async () => {
    const { text } = await orlop.run('apps', 'hello')
    return /^web +2\/2 +(core-0[13],?)+ /m.test(text) && /^counter +0\/1/m.test(text)
  })
  await type(t, 'apps', 'curl')

  t.comment('restore')
  await type(t, 'restore', 'curl')

  t.comment('clean up')
  await type(t, 'destroy')
  t.match(await orlop.shown('status'), 'No machines')
  t.strictSame(page.left, [], 'every command of the page was typed')
})

async function type(t, ...commands) {
  for (const words of commands) await page.type(t, words, ANYWHERE)
}

/** The requests ask for a missing file, which an instance answers without counting a visit. */
async function underRequests(t, work) {
  const [answers, done] = [[], work.then(() => true)]
  while (!(await Promise.race([done, pause(ASK_EACH_MS)])))
    answers.push(await fetch(`http://localhost:${port}/missing`).then(answer => answer.text(), String))
  t.ok(answers.length > 0, `${answers.length} requests meanwhile`)
  t.strictSame(
    answers.filter(text => !text.includes('The requested URL was not found')),
    [],
    'an instance answered each',
  )
}

/** A free port below the kernel's own range, with the two after it, which the other machines get. */
async function freePort() {
  for (let first = 18080; first < 19000; first += 3) {
    const servers = [0, 1, 2].map(more => createServer().listen(first + more, '127.0.0.1'))
    const results = await Promise.allSettled(servers.map(server => once(server, 'listening')))
    await Promise.all(servers.map(server => new Promise(resolve => server.close(resolve))))
    if (results.every(({ status }) => status === 'fulfilled')) return first
  }
  throw new Error('no three ports in a row are free')
}
