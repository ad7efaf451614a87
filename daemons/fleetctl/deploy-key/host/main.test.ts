// orlop-redeploy against an appd that gives prepared answers, and the loops of docs/ci.md against a script named ssh.
// test/vm/servers/deploy-key.test.ts has the real sshd, sudo and appd.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { Readable } from 'node:stream'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { DEPLOY_HOME, encodeDeployKeys } from '#lib/apps/deploy-keys.ts'
import { ciScripts } from '../../../../test/lib/ci-page.ts'
import { processIo } from '../../host/process.ts'
import { main } from './main.ts'

const MAIN = new URL('main.ts', import.meta.url).href
const IMAGE = `${import.meta.dirname}/../../../../image`
const KEY = { app: 'shop', fingerprint: 'SHA256:ab+/', options: '', key: 'ssh-ed25519 AAAA', label: 'ci "x"' }
const BUSY = { kind: 'busy', reason: 'shop is being rolled out' }
const UNCHANGED = { kind: 'unchanged', revision: 1, notes: [] }

/** `answer` gets the number of the request. The clock moves only by sleeping. */
async function machine(t, answer) {
  const folder = mkdtempSync(`${tmpdir()}/deploy-key-`)
  const places = { socketPath: `${folder}/appd.sock`, keysFile: `${folder}/keys` }
  writeFileSync(places.keysFile, encodeDeployKeys([KEY, { ...KEY, app: 'blog', fingerprint: 'SHA256:b' }]))
  const requests = []
  const server = createServer(async (request, response) => {
    requests.push([request.url, await json(request)])
    response.end(`${JSON.stringify({ result: await answer(requests.length) })}\n`)
  })
  await once(server.listen(places.socketPath), 'listening')
  t.teardown(() => void server.close(() => rmSync(folder, { recursive: true })))
  const clock = { ms: 0 }
  async function send(words, args = ['shop', KEY.fingerprint]) {
    let said = ''
    const print = text => (said += text)
    const sleep = async ms => (clock.ms += ms)
    const io = { ...processIo(), out: print, err: print, now: () => clock.ms, sleep }
    return `${await main(args, { ...places, io, input: Readable.from([Buffer.from(words)]) })} ${said}`
  }
  return { places, requests, clock, send }
}

t.test("a request has the key's app and comment, and is restricted", async t => {
  const { send, requests } = await machine(t, () => UNCHANGED)
  t.equal(await send(' web=sha-4f2a\tworker=2\r\n'), '0 shop: nothing to do\n')
  t.strictSame(requests, [
    ['/v1/apps/shop/redeploy', { tags: { web: 'sha-4f2a', worker: '2' }, by: 'ci "x"', isRestricted: true }],
  ])
})

t.test('other words, and other keys, do not reach appd', async t => {
  const { send, requests } = await machine(t, () => UNCHANGED)
  const others = ['', 'sh', 'internal-sftp', 'blog web=2', '--help', 'web=', 'web=evil/shop:1', 'web=1;id']
  for (const words of [...others, 'web=$(id)', 'web=\x1b[2J', 'web=1 '.repeat(6000)])
    t.match(await send(words), /^2 [ -~]+\. This key only gives shop new images\.\n$/, words.slice(0, 20))
  t.match(await send('web=2', ['blog', KEY.fingerprint]), /^1 this key is not in cluster\/deploy_keys\/blog/)
  t.strictSame(requests, [])
})

t.test('a refusal is 1', async t => {
  const { send } = await machine(t, () => ({ kind: 'refused', refusals: ['web: no\x1b[2J'] }))
  t.equal(await send('web=2'), '1 web: no\\x1b[2J\nNothing was changed.\n')
})

t.test('it waits for another roll-out, for 20 minutes', async t => {
  const waiting = `waiting for up to 20 minutes: ${BUSY.reason}\n`
  const soon = await machine(t, number => (number < 4 ? BUSY : UNCHANGED))
  t.equal(await soon.send('web=2'), `0 ${waiting}shop: nothing to do\n`)
  const never = await machine(t, () => BUSY)
  t.equal(await never.send('web=2'), `1 ${waiting}${BUSY.reason}\nNothing was changed.\n`)
  t.equal(never.clock.ms, 20 * 60_000)
})

t.test('a request that waits ends with its key', async t => {
  const { send, places, requests } = await machine(t, () => {
    rmSync(places.keysFile, { force: true })
    return BUSY
  })
  t.match(await send('web=2'), /^1 waiting.*\nthis key is not in cluster\/deploy_keys\/shop any more\n$/)
  t.equal(requests.length, 1)
})

t.test('a request goes on when nobody reads its output', async t => {
  const { places } = await machine(t, () => UNCHANGED)
  const script = `import('${MAIN}').then(async ({ main }) => {
    process.exitCode = 40 + await main(['shop', '${KEY.fingerprint}'], ${JSON.stringify(places)})
  })`
  const child = spawn(process.execPath, ['-e', script])
  for (const output of [child.stdout, child.stderr]) output.destroy()
  child.stdin.end('web=2')
  t.strictSame(await once(child, 'exit'), [40, null])
})

t.test('the account has the ID that the firewall refuses, and a shell that runs nothing else', async t => {
  const shell = '/usr/lib/orlop/deploy/shell'
  const read = path => JSON.parse(readFileSync(`${IMAGE}/${path}`, 'utf8'))
  const uid = read('accounts.json').ids.users['orlop-deploy']
  for (const userName of ['deploy', 'orlop-deploy']) {
    const { realName: _, ...record } = read(`overlay/usr/lib/orlop/deploy/${userName}.user`)
    const wanted = { userName, disposition: 'system', uid, gid: 65_534, homeDirectory: DEPLOY_HOME, shell }
    t.strictSame(record, wanted)
  }
  for (const args of [[], ['-i'], ['-c', 'id'], ['-c', 'internal-sftp'], ['-c', 'orlop-redeploy a b', 'c']])
    t.match(spawnSync(`${IMAGE}/overlay${shell}`, args, { encoding: 'utf8' }), {
      status: 2,
      stderr: /only takes the keys/,
    })
})

t.test("the manual's loops try the next machine only if ssh has failed", async t => {
  const ssh =
    '#!/bin/sh\necho "$*" >> calls; cp key seen; set -- $STATUSES; shift $(($(wc -l < calls) - 1)); exit $1\n'
  for (const script of Object.values(ciScripts()))
    for (const [STATUSES, wanted] of Object.entries({
      0: 0,
      '255 0': 0,
      '255 1': 1,
      2: 1,
      '255 255 255': 1,
    })) {
      const cwd = t.testdir({ ssh })
      chmodSync(`${cwd}/ssh`, 0o755)
      const secrets = { DEPLOY_KEY: 'A\r\nB', KNOWN_HOSTS: 'H', GITHUB_SHA: '4f', CI_COMMIT_SHA: '4f' }
      const env = { ...secrets, STATUSES, PATH: `${cwd}:${process.env.PATH}` }
      t.equal(spawnSync('sh', ['-ec', script], { cwd, env }).status, wanted, STATUSES)
      t.strictSame(
        readFileSync(`${cwd}/calls`, 'utf8').match(/(?<=Alias=)\S+|deploy@.*/g),
        STATUSES.split(' ').flatMap((_, at) => [`core-0${at + 1}`, `deploy@203.0.113.1${at + 1} web=sha-4f`]),
      )
      t.strictSame([readFileSync(`${cwd}/seen`, 'utf8'), existsSync(`${cwd}/key`)], ['A\nB\n', false])
    }
})
