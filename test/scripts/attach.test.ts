// The script that stands in for `docker start --attach` in the units of apps.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import t from 'tap'
import { seeded } from '#lib/seeded.ts'

const SCRIPT = join(import.meta.dirname, '../../image/overlay/usr/lib/orlop/apps/docker')
const SIGNAL_MS_MAX = 20_000
const DOCKER = `#!/bin/sh
echo "$*" >> "$ORLOP_HEALTH_ROOT/calls"
[ "$4" != swept ] || ! mkdir "$ORLOP_HEALTH_ROOT/swept" || kill -s "$3" $$
[ "$*" != 'start early' ] || kill -s TERM $PPID
case $1 in kill | stop) echo killed >&5 ;; start) echo started >&6 ;; esac
[ "$2" != broken ] || { echo 'port is already allocated' >&2; exit 1; }
`
const SYSTEMCTL = `#!/bin/sh
[ "$2" != shop.swept.r2@1.service ] || kill -s TERM $$
case $* in 'is-active shop.'*@1.service) echo deactivating ;; *) echo active ;; esac
`
// bash expands PS4 in the middle of each command. This one counts the script's commands from the first signal on, sends
// SIGUSR1 during number $STEP, and prints that command.
const TRACER = `exec {BASH_XTRACEFD}> /dev/null {told}>&2
quiet=('')
PS4='\${quiet[BASHPID == $$ && (steps || \${arrived[TERM]:-0}) && ++steps == STEP]-\${command:=$BASH_COMMAND}\`
  echo "$command" >&$told; kill -s USR1 $$
\`}'
set -x
`
const STEPS_MAX = 100
const upgraded = kind =>
  `HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.${kind}-stream\r\n\r\n`
const WAITING = 'HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n'

function frame(bytes, stream = 1) {
  const head = Buffer.of(stream, 0, 0, 0, 0, 0, 0, 0)
  head.writeUInt32BE(bytes.length, 4)
  return Buffer.concat([head, Buffer.from(bytes)])
}

/** Takes parts too: with one left in the buffer, 'readable' would fire without end, and the rest never arrive. */
async function taken(stream, size, signal?: AbortSignal) {
  let bytes = ''
  while (bytes.length < size) {
    if (stream.readableLength === 0) await once(stream, 'readable', { signal })
    bytes += stream.read(Math.min(stream.readableLength, size - bytes.length)) ?? ''
  }
  return bytes
}

/** Starts the script. The test plays Docker on `output` and `end`. */
function attach(t, { name = 'web.1', heads = [upgraded('multiplexed'), WAITING], env = {} } = {}) {
  const root = t.testdir({ usr: { bin: { docker: DOCKER, systemctl: SYSTEMCTL } }, calls: '' })
  for (const program of ['docker', 'systemctl']) chmodSync(join(root, 'usr/bin', program), 0o755)
  const child = spawn(SCRIPT, ['start', '--attach', name], {
    env: { PATH: process.env.PATH, LANG: 'C.UTF-8', ORLOP_HEALTH_ROOT: root, LISTEN_FDS: '2', ...env },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe', 'pipe', 'pipe', 'pipe'],
  })
  t.teardown(() => {
    for (const stream of child.stdio) stream?.destroy()
  })
  const [, , , output, end, kills, starts] = child.stdio
  const asked = ['', '']
  for (const [at, socket] of [output, end].entries())
    socket
      .on('error', () => {})
      .on('data', bytes => (asked[at] += bytes))
      .write(heads[at])
  // A container writes nothing before its start. So its output tells a test that the script now passes signals on.
  output.cork()
  starts.once('data', () => output.uncork())
  const ended = async (status?: number) => {
    output.end()
    end.end(status === undefined ? '' : `{"StatusCode":${status}}\n`)
    const [out, err, [code]] = await Promise.all([
      buffer(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ])
    return { out: out.toString('latin1'), err, code, calls: readFileSync(join(root, 'calls'), 'utf8') }
  }
  const reached = (name, count = 1) =>
    taken(kills, count * 'killed\n'.length, AbortSignal.timeout(SIGNAL_MS_MAX)).catch(() => {
      throw new Error(`${name} has not reached the container`)
    })
  const signal = async name => {
    child.kill(name)
    await reached(name)
  }
  return { child, output, signal, reached, asked, ended }
}

t.test('it starts the container, copies both streams, and exits with its status', async t => {
  const { output, asked, ended } = attach(t)
  output.write(Buffer.concat([frame('one %s \\n\n'), frame('  tw', 2), frame(''), frame('o\n\n')]))
  t.strictSame(await ended(7), { out: 'one %s \\n\n  two\n\n', err: '', code: 7, calls: 'start web.1\n' })
  t.match(asked, [
    /^POST \/containers\/web\.1\/attach\?/,
    /^POST \/containers\/web\.1\/wait\?condition=next-exit /,
  ])
})

t.test('an end by the stop signal is a failure, unless the unit stops', async t => {
  for (const [name, status, code] of [
    ['shop.web.r2.1', 143, 0],
    ['shop.swept.r2.1', 143, 0],
    ['shop.web.r2.1', 137, 137],
    ['shop.web.r2.1', 1, 1],
    ['shop.web.r2.2', 143, 143],
  ])
    await t.test(`${name}, ${status}`, async t => t.match(await attach(t, { name }).ended(status), { code }))
})

t.test('any bytes in frames of any size arrive, and a zero ends a line', async t => {
  const random = seeded(57)
  const sizes = [1, 1, 2, 10, 39, 92, 127, 128, 255, 256, 257, 2047, 2048, 2560, 32_768, 65_536, 3]
  const pieces = [0.9, 0.01].flatMap(zeros =>
    sizes.map(size =>
      Buffer.from(Array.from({ length: size }, () => (random() < zeros ? 0 : random() * 256))),
    ),
  )
  pieces.push(Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)), Buffer.from('grüße 日本\n'))
  const { output, ended } = attach(t)
  for (const piece of pieces) output.write(frame(piece))
  const { out, err } = await ended(0)
  t.ok(out === Buffer.concat(pieces).toString('latin1').replaceAll('\0', '\n'))
  t.equal(err, '')
})

t.test('the output of a terminal is copied as it is', async t => {
  const { output, ended } = attach(t, { heads: [upgraded('raw'), WAITING] })
  output.write('no frames\r\n')
  t.match(await ended(0), { out: /^no frames\r\n$/, code: 0 })
})

t.test('a signal goes to the container', async t => {
  await t.test('wherever in a frame the script is', async t => {
    const { child, output, signal, ended } = attach(t)
    const line = `${'x'.repeat(2000)}\n`
    const rounds = 30
    for (let round = 0; round < rounds; round++) {
      // The signal finds the script busy with the second frame, whose last byte comes only afterwards.
      output.write(Buffer.concat([frame('up\n'), frame(line).subarray(0, -1)]))
      t.equal(await taken(child.stdout, 3), 'up\n')
      await signal('SIGTERM')
      output.write('\n')
      t.equal(await taken(child.stdout, line.length), line)
    }
    const calls = `start web.1\n${'kill --signal TERM web.1\n'.repeat(rounds)}`
    t.strictSame(await ended(143), { out: '', err: '', code: 143, calls })
  })
  await t.test('during each command that passes on an earlier one', async t => {
    const BASH_ENV = join(t.testdir({ tracer: TRACER }), 'tracer')
    let command = ''
    for (let step = 1; step <= STEPS_MAX && !/\bread\b/.test(command) && t.passing(); step++)
      await t.test(`command ${step}`, async t => {
        const { child, reached, ended } = attach(t, { name: 'early', env: { BASH_ENV, STEP: `${step}` } })
        command = String(await once(child.stderr, 'data')).trim()
        await reached(`SIGUSR1 during \`${command}\``, 2)
        const { calls } = await ended(0)
        t.strictSame(calls.match(/TERM|USR1/g).sort(), ['TERM', 'USR1'])
      })
    t.match(command, /\bread\b/, 'the last one waits for the next signal')
  })
  await t.test('that has a terminal', async t => {
    const { child, output, signal, ended } = attach(t, { heads: [upgraded('raw'), WAITING] })
    output.write('up\r\n')
    await once(child.stdout, 'readable')
    await signal('SIGHUP')
    output.write('reloaded\r\n')
    t.match(await ended(0), { out: /^up\r\nreloaded\r\n$/, code: 0, calls: /kill --signal HUP web\.1\n$/ })
  })
  await t.test('as a stop with its grace period, if the unit stops', async t => {
    const { child, output, signal, ended } = attach(t, { name: 'shop.web.r2.1' })
    output.write(frame('up\n'))
    await once(child.stdout, 'readable')
    await signal('SIGTERM')
    t.match(await ended(143), { code: 0, calls: /\nstop shop\.web\.r2\.1\n$/ })
  })
  await t.test('when systemd also signals the command that passes it on', async t => {
    const { child, output, signal, ended } = attach(t, { name: 'swept' })
    output.write(frame('up\n'))
    await once(child.stdout, 'readable')
    await signal('SIGTERM')
    const calls = `start swept\n${'kill --signal TERM swept\n'.repeat(2)}`
    t.strictSame(await ended(143), { out: 'up\n', err: '', code: 143, calls })
  })
  await t.test('while the journal takes no output, and none is lost', async t => {
    const { child, output, signal, ended } = attach(t)
    const more = 'more than the buffers hold\n'.repeat(100_000)
    output.write(frame(more))
    await once(child.stdout, 'readable')
    for (const name of ['SIGHUP', 'SIGUSR1', 'SIGUSR2', 'SIGINT', 'SIGTERM']) await signal(name)
    const { out, err } = await ended(0)
    t.strictSame([out.length, err], [more.length, ''])
  })
})

t.test('failures', async t => {
  await t.test('of the start', async t =>
    t.match(await attach(t, { name: 'broken' }).ended(), { err: /^port is already allocated\n$/, code: 1 }),
  )
  await t.test('of the start leave no process that systemd would wait for', async t => {
    const { output } = attach(t, { name: 'broken' })
    await t.resolves(once(output, 'end', { signal: AbortSignal.timeout(SIGNAL_MS_MAX) }))
  })
  await t.test('of Docker, in the middle of a frame', async t => {
    const { output, ended } = attach(t)
    output.write(frame('never whole\n').subarray(0, 13))
    t.match(await ended(), { out: /^never$/, err: /has not reported how web\.1 exited/, code: 125 })
  })
  const refusal = 'HTTP/1.0 404 Not Found\r\n\r\n{}'
  for (const odd of [{ heads: [refusal, WAITING] }, { heads: ['', refusal] }, { env: { LISTEN_FDS: '' } }])
    await t.test("before the start are left to Docker's command", async t =>
      t.equal((await attach(t, odd).ended()).calls, 'start --attach web.1\n'),
    )
})
