// A backup is tagged whole only if it is of one instant. restic, mount, systemd and Docker are stand-ins.

import { once } from 'node:events'
import { appendFile, mkdir, mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { useEnvironment } from '../../../../../test/lib/environment.ts'
import { volumeOf } from '../../snapshot/volumes.ts'
import { makePoints } from './points.ts'

const RESTIC = `case "$*" in
  *backup*) echo '{"snapshot_id":"a","total_bytes_processed":9}';;
  *snapshots*) echo '[{"id":"b","original":"a","tags":["whole"]}]';;
esac`
const DECLINED = { kind: 'declined', why: 'it is a test' }

/** `scripts` has, by a program's name, lines that run when it is called. */
async function point(
  t,
  {
    scripts = {},
    prepared = DECLINED,
    writers = ['db'],
    starts = false,
    pauseMs = 60_000,
    disks = ['a', 'a'],
  },
) {
  const folder = await mkdtemp(`${tmpdir()}/orlop-points-`)
  t.teardown(() => rm(folder, { recursive: true }))
  await Promise.all(['bin', 'data', 'empty'].map(name => mkdir(`${folder}/${name}`)))
  await writeFile(`${folder}/data/holes`, 'x')
  await truncate(`${folder}/data/holes`, 64 << 20)
  for (const name of ['restic', 'mount', 'umount', 'systemctl', 'systemd-run', 'sync', 'find']) {
    const lines = [
      '#!/bin/sh',
      `echo "${name} $*" >> '${folder}/log'`,
      scripts[name] ?? '',
      name === 'restic' ? RESTIC : '',
    ]
    await writeFile(`${folder}/bin/${name}`, `${lines.join('\n')}\n`, { mode: 0o700 })
  }
  useEnvironment(t, { ...process.env, PATH: `${folder}/bin:${process.env.PATH}` })
  let listings = 0
  const docker = createServer(({ url }, response) => {
    const Id = starts && url.includes('containers') && ++listings > 1 ? 'second' : 'first'
    response.end(JSON.stringify([{ Id, State: 'running', Names: ['/shop.db.r1.1'] }]))
  })
  await writeFile(`${folder}/docker.pid`, '')
  await once(docker.listen(`${folder}/docker.sock`), 'listening')
  t.teardown(() => docker.close())
  const data = { 'volumes/db': `${folder}/data`, 'volumes/new': `${folder}/empty` }
  const order = {
    app: 'shop',
    access: { place: 'core-02', env: {}, options: [] },
    tags: 'n',
    manifest: '{}',
    data,
    writers,
    pauseMs,
  }
  const around = {
    folder,
    dockerSocket: `${folder}/docker.sock`,
    progress: () => {},
    prepare: async (_, { name }) => (typeof prepared === 'function' ? prepared(name, folder) : prepared),
    find: async path => ({
      kind: 'volume',
      volume: volumeOf(`orlop-data-${disks[+path.endsWith('empty')]}`, `/${disks[+path.endsWith('empty')]}`),
    }),
  }
  const [outcome] = await makePoints([order], around)
  const log = await readFile(`${folder}/log`, 'utf8')
  const steps =
    log.match(
      /(?<=^restic --json )(backup|tag)|(?<=^systemctl )(freeze|thaw)|^(systemd-run|find|sync|take|dispose)/gm,
    ) ?? []
  return { outcome, log, steps: steps.join(' ') }
}

const snapshot = (more = {}) => ({
  kind: 'prepared',
  snapshot: {
    ...{
      holds: async () => true,
      take: async () => {},
      isValid: async () => true,
      pathOf: async path => path,
    },
    [Symbol.asyncDispose]: async () => {},
    ...more,
  },
})
const PAUSED = 'sync backup sync systemd-run freeze sync find backup thaw'

t.test('a snapshot needs no pause, and holes take no room', async t => {
  const { outcome, steps, log } = await point(t, { prepared: snapshot() })
  t.strictSame([steps, outcome.id, outcome.sizes['volumes/new']], ['backup tag', 'b', 0])
  t.ok(outcome.sizes['volumes/db'] < 1 << 20)
  t.match(log, /backup .* --force .*\n(.*\n)*restic --json tag --add whole,disk=\d+ a/)
})

const unfit = {
  overflows: [{ isValid: async () => false }, 'backup '],
  'lacks the data': [{ holds: async () => false }, ''],
  'cannot be taken': [{ take: () => Promise.reject(new UserError('no')) }, ''],
}
for (const [name, [more, first]] of Object.entries(unfit))
  t.test(`a snapshot that ${name} gives no whole backup, and the app is paused`, async t => {
    t.equal((await point(t, { prepared: snapshot(more) })).steps, `${first}${PAUSED} tag`)
  })

/** Each of two disks has one of the app's folders. */
const twoDisks = (second = {}) => ({
  disks: ['a', 'b'],
  prepared: (name, folder) =>
    snapshot({
      holds: async path => path.endsWith('empty') === (name === '/b'),
      take: () => appendFile(`${folder}/log`, 'take\n'),
      [Symbol.asyncDispose]: () => appendFile(`${folder}/log`, 'dispose\n'),
      ...(name === '/b' && second),
    }),
})
const TAKEN = 'sync systemd-run freeze take take thaw'

t.test('an app on two disks is frozen only while their snapshots are taken', async t => {
  const { steps, outcome } = await point(t, twoDisks())
  t.strictSame([steps, outcome.pauses], [`${TAKEN} backup tag dispose dispose`, undefined])
})

t.test('the snapshots of two disks count only together', async t => {
  const { steps, outcome } = await point(t, twoDisks({ isValid: async () => false }))
  t.equal(steps, `${TAKEN} backup dispose dispose ${PAUSED} tag`)
  t.equal(outcome.pauses, 'the snapshot of /b ran out of room')
  const started = await point(t, { ...twoDisks(), starts: true })
  t.equal(started.steps, `${TAKEN} dispose dispose ${PAUSED} tag`, 'a container has started between them')
})

t.test('no app is frozen for a pass that cannot fit', async t => {
  const { steps, outcome } = await point(t, { pauseMs: 1 })
  t.match(steps, /^sync backup( sync find sync backup){2,3}$/)
  t.match(outcome, { error: /^shop was not paused, because/, pauses: 'it is a test', wasFrozen: false })
})

t.test('what a pass beside the app could not mark is marked in the pause', async t => {
  const scripts = {
    restic: 'case "$*" in *--force*) sleep 2;; esac',
    find: '[ -e "$0.failed" ] || { touch "$0.failed"; exit 1; }',
  }
  const times = (await point(t, { scripts, pauseMs: 2_000 })).log.match(/(?<=-newerct )\S+/g)
  t.ok(times.length > 1)
  t.equal(new Set(times).size, 1)
})

t.test('a try that fails in the pause says that it has frozen the app', async t => {
  const { outcome } = await point(t, { scripts: { find: 'exit 1' } })
  t.strictSame([outcome.pauses, outcome.wasFrozen], ['it is a test', true])
})

const failures = {
  'a file cannot be read': { writers: [], scripts: { restic: 'exit 3' } },
  'a file cannot be read in the snapshot': { prepared: snapshot(), scripts: { restic: 'exit 3' } },
  'a file cannot be read in the pause': { scripts: { restic: 'case "$*" in *--parent*) exit 3;; esac' } },
  'the data cannot be mounted': { writers: [], scripts: { mount: '[ "$1" != --rbind ] || exit 1' } },
  'the timer of the thaw cannot be set': { scripts: { 'systemd-run': 'exit 1' } },
  'the app cannot be frozen': { scripts: { systemctl: '[ "$1" != freeze ] || exit 1' } },
  'the changed files cannot be marked': { scripts: { find: 'exit 1' } },
  'the pause runs out': { pauseMs: 500, scripts: { find: 'sleep 0.6' } },
  'a container starts in the pause': { starts: true },
}
for (const [name, options] of Object.entries(failures))
  t.test(`no backup is whole if ${name}`, async t => {
    const { outcome, log } = await point(t, options)
    t.strictSame(
      [
        typeof outcome.error,
        log.includes(' tag '),
        log.includes('freeze') && !log.includes('systemctl thaw'),
      ],
      ['string', false, false],
    )
  })
