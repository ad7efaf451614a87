// These tests type docs/tutorial.md from its first command to its last, and save the files that it shows.

import { once } from 'node:events'
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Terminal } from '../../build/vm/machine/host/terminal.ts'
import { findCompose } from '../compat/lib/compose.ts'
import { openLaboratory, ROOT, testImage } from './lib/image.ts'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { Readme } from './lib/readme.ts'

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const { cache } = await openLaboratory()
await testImage({ quick: true })

const user = join(home, 'user')
const session = join(home, 'session')
await mkdir(user)
await writeFile(session, '')
const env = {
  ...process.env,
  HOME: user,
  PATH: `${await findCompose()}:${process.env.PATH}`,
  ORLOP_HOME: home,
  // With the same cache and keys, `up` takes the image that is built already.
  ORLOP_CACHE: cache.root,
  XDG_CONFIG_HOME: process.env.XDG_CONFIG_HOME || join(homedir(), '.config'),
  TERM: 'xterm',
  no_proxy: 'localhost',
}
const port = await freePort()
const page = new Readme({ shell }, 'docs/tutorial.md')
/** The numbers of the machines that run web@1 and web@2. */
let places = []

t.test('start a cluster', async t => {
  // This checkout is the clone. test/vm/stranger.test.ts begins with a fresh one.
  page.next('git clone')
  await type(t, 'alias', 'mkdir', 'cat > config', 'orlop up')
})

t.test('build a container', async t => {
  await type(t, 'cat > web/index.cgi', 'cat > web/Dockerfile', 'docker build', 'docker load')
})

t.test('run two instances', async t => {
  await type(t, 'cat > web@.service', "'cat > web@.service'")
  await typeAnywhere(t, 'fleetctl start web@1')
  places = await placesNow()
  t.equal(new Set(places).size, 2, 'on two machines')
  t.strictSame(named(await typeAnywhere(t, 'meshctl names')), places.toSorted())
})

t.test('put them behind one port', async t => {
  await type(t, 'cat > front/index.cgi', 'cat > front.service', 'cp ', 'docker build', 'docker load')
  await type(t, "'cat > front.service'", 'fleetctl start front')
  await typeAnywhere(t, 'curl')
  t.strictSame(await answers(2), greetings('Hello'))
})

t.test('read the logs', async t => {
  await typeAnywhere(t, 'fleetctl journal')
  await type(t, 'fleetctl status')
})

t.test('lose a machine', async t => {
  const lost = places.find(number => number !== '1')
  const kept = places.find(number => number !== lost)
  const third = ['1', '2', '3'].find(number => !places.includes(number))
  page.roles = ['1', lost, '3']
  await type(t, 'suspend')
  t.match(await typeAnywhere(t, 'curl'), `Hello from core-0${kept}`)
  places = places.map(number => (number === lost ? third : number))
  await orlop.until('the instance on the third machine', async () => `${await placesNow()}` === `${places}`)
  await typeAnywhere(t, 'fleetctl list-units')
  t.strictSame(await answers(2), greetings('Hello'))
  await type(t, 'resume')
  page.roles = ['1', '2', '3']
  await orlop.until('the old instance to stop', async () => {
    const { text } = await orlop.run('ssh', `core-0${lost}`, '--', 'docker ps --format {{.Names}}')
    return text.trim() === 'front'
  })
  t.strictSame(await placesNow(), places, 'nothing moves back')
  t.strictSame(await answers(2), greetings('Hello'), 'and both instances still have the name')
})

t.test('roll out a new version', async t => {
  await type(t, 'sed', 'docker build', 'docker load', 'sed', "'cat > web@.service'")
  let isRolling = true
  const rolled = type(t, 'fleetctl update --rolling').finally(() => (isRolling = false))
  const seen = []
  while (isRolling) seen.push(await ask())
  await rolled
  t.comment(`${seen.length} requests meanwhile`)
  t.strictSame(
    seen.filter(answer => !/^(Hello|Ahoy) from core-0\d$/.test(answer)),
    [],
    'each was answered',
  )
  t.match(seen[0], /^Hello/)
  await typeAnywhere(t, 'curl')
  t.strictSame(await answers(2), greetings('Ahoy'))
})

t.test('the same from a Compose file', async t => {
  await type(t, 'cat > compose.yaml', 'chmod', 'fleetctl deploy', 'curl')
})

t.test('clean up', async t => {
  await type(t, 'destroy')
  t.match(await orlop.shown('status'), 'No machines')
  t.strictSame(page.left, [], 'every command of the page was typed')
})

/** Runs a line as the next one of a session that keeps its folder and aliases. Port 8080 may be taken on this host. */
function shell(line) {
  const script = `. "$0"\n${line.replaceAll('8080', port)}\nstatus=$?\n{ alias -p; printf 'cd %q' "$PWD"; } > "$0"\nexit $status`
  const args = ['-O', 'expand_aliases', '-o', 'pipefail', '-c', script, session]
  return Terminal.spawn({ file: '/bin/bash', args, env }, { cwd: ROOT })
}

/** Types the next commands, each of which must print what the page shows. */
async function type(t, ...commands) {
  for (const words of commands) {
    const step = page.next(words)
    const { text, missing } = await page.run(step)
    t.comment(`$ ${step.line.split('\n')[0]}\n${text}`)
    t.strictSame(missing, [], words)
  }
}

/** Types a command whose output names machines of fleet's choice. */
async function typeAnywhere(t, words) {
  const step = page.next(words)
  const { text } = await page.run(step)
  t.comment(`$ ${step.line}\n${text}`)
  t.strictSame(page.missing(step, { anyMachine: true }), [], words)
  return text
}

async function placesNow() {
  const { text } = await orlop.run('ssh', 'core-01', '--', 'fleetctl list-units')
  return [...text.matchAll(/^web@\d\S+\s+\S+\/172\.17\.8\.10(\d)\s+active\s+running/gm)].map(
    found => found[1],
  )
}

/** The numbers of the machines with a healthy `web`, in the output of `meshctl names`. */
function named(text) {
  return [...text.matchAll(/\bweb +\S+ +core-0(\d) +healthy/g)].map(found => found[1]).sort()
}

function greetings(word) {
  return places.map(number => `${word} from core-0${number}`).sort()
}

async function ask() {
  const response = await fetch(`http://127.0.0.1:${port}/`)
  return response.ok ? (await response.text()).trim() : `status ${response.status}`
}

/** Asks until so many different answers have come. */
async function answers(count) {
  const seen = new Set()
  await orlop.until(`${count} different answers`, async () => seen.add(await ask()).size >= count)
  return [...seen].sort()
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
