// The nightly program on this host, with real builds, a real rehearsal, update server and etcd, and a mirror that fails.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { decodeReport } from '#lib/fixes/codec.ts'
import { fixesTrouble } from '#lib/fixes/judge.ts'
import { REPORT_KEY } from '#lib/fixes/report.ts'
import { silent } from '#lib/progress.ts'
import { builderHere } from '../../../build/cluster/host/builders.ts'
import { Folder } from '../../../build/cluster/host/folder.ts'
import { Releases } from '../../../build/cluster/host/releases.ts'
import { programFile } from '../../../build/place.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { UpdateServer } from '../../../update-engine/server/host/server.ts'
import { makeToken } from '../../../update-engine/server/host/tokens.ts'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { makeKey } from '../../lib/deb/mirror.ts'
import { MovingDebian } from '../../lib/deb/moving.ts'
import { startOurs } from '../../lib/etcd/key-store.ts'
import { askApi } from '../../lib/update/server.ts'
import { inOrder } from '../servers/lib/steps.ts'

const DAY_MS = 86_400_000

async function put(folder, files) {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(join(folder, name, '..'), { recursive: true })
    await writeFile(join(folder, name), text)
  }
}

/** It does on this host what `orlop cluster create` does for a machine. */
async function setUp(t, debian) {
  const top = await temporaryFolder(t, tmpdir(), 'orlop-nightly-')
  Object.assign(process.env, debian.variables())
  const folder = await Folder.read(join(top, 'cluster'))
  await put(folder.path, { 'image/keys/mirror.asc': debian.key.armored })
  const passphrases = new Passphrases({ text: 'only for this test', source: 'the test' }, undefined)
  const places = { keys: join(top, 'laptop'), path: join(top, 'releases') }
  const releases = new Releases(folder, passphrases, silent, places)
  const builder = builderHere({ folder: folder.path, progress: silent, signal: new AbortController().signal })
  await releases.make(builder, { isQuick: true })
  await releases.offer()
  await put(join(top, 'keys/private'), await releases.plainKeys())
  const settings = { data: join(top, 'server'), host: '127.0.0.1', port: 0, releases: [releases.path] }
  const server = await UpdateServer.start({ ...settings, log: () => {}, now: Date.now })
  t.teardown(() => server.close())
  const token = await makeToken(server.state.store.database, 'cluster', 'admin')
  const api = async (path, body?) => (await askApi(server.url, path, { token, body })).body
  await api('groups', { id: 'stable' })
  const [etcd] = await startOurs(t)
  const order = {
    ...{ format: 1, name: 'host', ...folder.settings, isQuick: true, patienceMs: 2 * DAY_MS, stamp: 'first' },
    ...{ server: server.url, etcd, keys: join(top, 'keys'), releases: releases.path },
    orlop: { version: '0.1.0', date: 0 },
  }
  await put(folder.path, { 'builder.json': JSON.stringify(order), token: `Authorization: Bearer ${token}\n` })
  return { cwd: folder.path, releases, api, etcd }
}

t.setTimeout(0)
await t.test('on this host', { timeout: 0 }, async t => {
  const debian = await MovingDebian.start(t)
  const { cwd, releases, api, etcd } = await setUp(t, debian)
  const [first] = await releases.offered()
  /** `killAt` ends it and its children when it prints that. */
  const night = async (killAt?, killer = 'SIGKILL') => {
    const signed = (await releases.channel()).version
    const words = ['--disable-warning=ExperimentalWarning', programFile('nightly')]
    // The program prunes its cache to a small size, which must not be that of the other tests.
    const env = { ...process.env, ORLOP_CACHE: join(cwd, '../cache') }
    const child = spawn(process.execPath, words, {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    const lines = []
    createInterface({ input: child.stderr }).on('line', line => {
      console.log(`#   ${lines[lines.push(line) - 1]}`)
      if (killAt?.test(line) && child.exitCode === null) process.kill(-child.pid, killer)
    })
    const [status] = await once(child, 'close')
    const report = decodeReport((await (await fetch(`${etcd}/v2/keys${REPORT_KEY}`)).json()).node.value)
    return {
      ...{ status, text: lines.join('\n'), report, trouble: fixesTrouble(report, [], Date.now())?.why },
      isSigned: (await releases.channel()).version > signed,
      offered: await releases.offered(),
      target: (await api('groups/stable')).rollout?.version,
    }
  }
  const refused = async (t, why, status = 1) => {
    const { trouble, offered, target, ...rest } = await night()
    t.match(trouble, why)
    t.strictSame(
      [offered, await releases.versions(), target],
      [[first], [first], undefined],
      'nothing is offered',
    )
    t.has(rest, { status, isSigned: true }, 'the channel is signed again')
    return rest
  }

  await inOrder(t, {
    async 'a mirror that is down, wrongly signed, expired or half synchronised'(t) {
      debian.held.clear()
      debian.isDown = true
      await refused(t, /InRelease.*503/)
      debian.isDown = false
      await debian.publish({ secret: (await makeKey()).secret })
      await refused(t, /the signature of the index is not valid/)
      await debian.publish({ at: Date.now() - 8 * DAY_MS })
      await refused(t, /the index expired/)
      await debian.publish()
      debian.lacks = '/openssl/'
      await refused(t, /lists libssl3t64 .*half synchronised/)
      debian.lacks = undefined
    },
    async 'an upload that is withdrawn stays'(t) {
      debian.held.add('glibc').add('openssl')
      await debian.publish()
      const { status, offered, report } = await night()
      t.strictSame([status, offered], [0, [first]])
      t.match(report.held, [{ source: 'glibc', cause: 'withdrawn' }])
      t.match(report.warnings, [{ what: 'glibc is held, and other fixes go on' }])
      debian.held.clear()
    },
    async "a package that breaks the boot is found by rehearsals, and openssl's fix goes out with the old one"(
      t,
    ) {
      const broken = await debian.upload('broken')
      // Only the cache has the good version, as when Debian has superseded it.
      debian.lacks = `/main/d/dbus-broker/dbus-broker_${broken.replace(/\+test.*/, '_')}`
      const { status, offered, target, report } = await night()
      t.strictSame([status, offered, report.release.unrehearsed], [0, [first, target], undefined])
      t.match(report.held, [
        {
          source: 'dbus-broker',
          to: broken,
          why: /test1 has failed the rehearsal: it does not start: .*dbus/,
        },
      ])
      t.strictSame(
        report.fixes
          .map(({ source, release, cves }) => [source, release, cves.includes('CVE-2099-0001')])
          .sort(),
        [
          ['dbus-broker', undefined, true],
          ['openssl', target, false],
        ],
      )
      const { notes } = (await api('releases?group=stable')).releases[0]
      t.match(notes, new RegExp(`^openssl \\S+ → ${debian.fixed('libssl3t64')}, names CVE-`, 'm'))
      t.notMatch((await night()).text, /Building/, 'it is not tried again')
      debian.lacks = undefined
    },
    async 'a run that is killed between release and offer leaves nothing, and the next good package goes through'(
      t,
    ) {
      const before = await releases.offered()
      const version = await debian.upload('good')
      const stopped = await night(/^Choosing kernel modules/, 'SIGTERM')
      t.strictSame([stopped.status, stopped.report.running], [2, undefined], 'a planned stop is not a cut')
      t.notMatch(stopped.trouble, /SIGTERM|abort/)
      const killed = await night(/^Copying release/)
      t.strictSame([killed.status, killed.offered, killed.report.running.step], [null, before, 'rehearse'])
      const { status, trouble, offered, target, report } = await night()
      t.strictSame(
        [status, trouble, offered, await releases.versions()],
        [0, undefined, [...before, target], offered],
      )
      t.strictSame([report.release.unrehearsed, report.held], [undefined, undefined])
      const { notes } = (await api('releases?group=stable')).releases[0]
      t.comment(notes)
      t.match(notes, `→ ${version}, names CVE-2099-0002\n`)
    },
    async 'the next run makes no release, and refuses a mirror that has gone back'(t) {
      const before = await releases.offered()
      await debian.publish()
      const { status, offered, text, report } = await night()
      t.strictSame([status, offered, report.warnings], [0, before, []])
      t.match(text, 'Nothing has changed')
      await debian.publish({ at: Date.now() - 3 * DAY_MS })
      t.match((await night()).trouble, /the mirror's indexes are of .*the last release had newer ones/)
    },
  })
})
