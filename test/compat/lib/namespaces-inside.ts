// This program runs with a private /run, /var/log and /etc/machine-id. It starts Debian's journald for the system and
// for three apps as the image does, floods two of them, and prints what is left.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, stat, utimes, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { encodeStreamHeader, Journal } from 'systemd-journald-ts'
import type { LogLine } from '#lib/apps/logs/shapes.ts'
import type { ToolCommand } from '../../../build/tools/host/tools.ts'
import { lastLines } from '../../../daemons/apps/host/journal.ts'
import { LogReader } from '../../../daemons/apps/logs/reader.ts'
import { until } from '../../fleet/lib/live.ts'
import { patience } from '../../lib/pace.ts'

export type Programs = Record<'journald' | 'journalctl' | 'tmpfiles', ToolCommand>

const OVERLAY = join(import.meta.dirname, '../../../image/overlay')
const DROP_IN = `${OVERLAY}/usr/lib/systemd/system/systemd-journald@.service.d/50-orlop.conf`
const FOLDER = `/var/log/journal/${(await readFile('/etc/machine-id', 'utf8')).trim()}`
/** About 100 MiB, in few lines, and hard to compress. */
const FLOOD = { lines: 3_400, randomBytes: 30_000 }
const ACCEPT_MS = 15_000
/** The follower ends before the test's timeout, which would not say where it waited. */
const FOLLOW_MS = 60_000

const programs: Programs = JSON.parse(process.argv[2]!)
const run = ({ file, args, env }: ToolCommand, ...more: string[]): string =>
  execFileSync(file, [...args, ...more], { env, encoding: 'utf8' })
const daemons: ChildProcess[] = []

/** Returns a function that prints lines as the unit `APP.web.r1@1.service`. */
async function start(app: string, namespace = `app-${app}`) {
  const folder = `/run/systemd/journal${namespace && `.${namespace}`}`
  await mkdir(folder, { recursive: true })
  if (namespace !== '') {
    const line = /^ExecStartPre=-(.*)/m.exec(await readFile(DROP_IN, 'utf8'))![1]!
    const [program, ...words] = line.replace('%i', namespace).replace(' /usr/', ` ${OVERLAY}/usr/`).split(' ')
    execFileSync(program!, words)
  }
  const { file, args, env } = programs.journald
  daemons.push(spawn(file, [...args, ...(namespace === '' ? [] : [namespace])], { env, stdio: 'ignore' }))
  await until(() => existsSync(`${folder}/stdout`) && existsSync(`${folder}/io.systemd.journal`))
  const stream = connect({ path: `${folder}/stdout`, allowHalfOpen: true }).resume()
  // journald believes the unit only from root. Without systemd's socket and its PassCredentials=, a header that is sent
  // just after the accept has no sender. journald closes its own direction once it has asked for senders.
  await once(stream, 'end', { signal: AbortSignal.timeout(patience(ACCEPT_MS)) })
  stream.unref().write(encodeStreamHeader({ identifier: 'docker', unit: `${app}.web.r1@1.service` }))
  return (line: string) => new Promise(resolve => stream.write(`${line}\n`, resolve))
}

async function linesOf(app: string, source: 'app' | 'system', lines: number): Promise<LogLine[]> {
  const reader = new LogReader(new Journal(), app, { source, lines }, new AbortController().signal)
  const found: LogLine[] = []
  for await (const record of reader.records()) if (record.kind === 'line') found.push(record)
  return found
}

async function filesOf(app: string): Promise<string[]> {
  return (await readdir(`${FOLDER}.app-${app}`)).map(name => `${FOLDER}.app-${app}/${name}`)
}

async function mebibytesOf(app: string): Promise<number> {
  const stats = await Promise.all((await filesOf(app)).map(path => stat(path)))
  return stats.reduce((sum, { blocks }) => sum + blocks / 2048, 0)
}

const isLast = async (app: string, line: string) =>
  (await lastLines(`${app}.web.r1@1.service`, 1))[0] === line

// An administrator's drop-in spares the wait for the usual half minute.
await mkdir('/run/systemd/journald@app-fast.conf.d', { recursive: true })
await writeFile(
  '/run/systemd/journald@app-fast.conf.d/60.conf',
  '[Journal]\nRateLimitIntervalSec=1\nRateLimitBurst=5\n',
)
const [old, quiet, loud, fast] = await Promise.all([
  start('old', ''),
  start('quiet'),
  start('loud'),
  start('fast'),
])
await old('in the system')
await quiet('before the flood')
// This follower takes one line, and no other until the flood is over.
const query = { source: 'app', follow: true } as const
const deadline = AbortSignal.timeout(patience(FOLLOW_MS))
const follower = new LogReader(new Journal(), 'loud', query, deadline).records()
await loud('the beginning')
if ((await follower.next()).done) throw new Error("the follower has not seen the app's first line")

for (let at = 0; at < FLOOD.lines; at++)
  await loud(`${at} ${randomBytes(FLOOD.randomBytes).toString('base64')}`)
await loud('the end')
await until(() => isLast('loud', 'the end'))
/** The lines for the follower, without each line whose number is the next. */
const surprises: string[] = []
let expected = 0
for await (const record of follower) {
  const number = record.kind === 'line' ? Number.parseInt(record.text, 10) : Number.NaN
  if (number !== expected) surprises.push(Number.isNaN(number) ? record.kind : 'jump')
  expected = number + 1
  if (record.kind === 'line' && record.text === 'the end') break
}

await until(async () => {
  await fast('line\n'.repeat(100))
  return (await linesOf('fast', 'app', 100)).some(({ dropped = 0 }) => dropped > 0)
})

const flooded = {
  surprises,
  old: (await linesOf('old', 'system', 9)).map(({ text }) => text),
  quiet: (await linesOf('quiet', 'app', 9)).map(({ text }) => text),
  journalctl: ['quiet', 'old'].map(app =>
    run(programs.journalctl, '--unit', `${app}.web.r1@1.service`, `--namespace=+app-${app}`, '--output=cat'),
  ),
  quietMebibytes: await mebibytesOf('quiet'),
  loudMebibytes: await mebibytesOf('loud'),
}

const monthAgo = Date.now() / 1000 - 31 * 24 * 3600
for (const path of await filesOf('quiet')) await utimes(path, monthAgo, monthAgo)
run(programs.tmpfiles, '--clean', `${OVERLAY}/usr/lib/tmpfiles.d/orlop-journal.conf`)
const cleaned = { quietMebibytes: await mebibytesOf('quiet'), loudMebibytes: await mebibytesOf('loud') }
// Its journald still runs, and must begin a new file.
await until(async () => {
  await quiet('after a month')
  return await isLast('quiet', 'after a month')
})

for (const daemon of daemons) if (daemon.kill()) await once(daemon, 'exit')
process.stdout.write(JSON.stringify({ flooded, cleaned }))
