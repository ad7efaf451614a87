// The real program against a scripted server: sockets, the tunnel, files and signals.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { createServer, type RequestListener } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { packSeeds } from '#lib/apps/archive/host/pack.ts'

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')

async function serve(t: Test, listener: RequestListener): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'apps-'))
  const server = createServer(listener).listen(join(folder, 'appd.sock'))
  await once(server, 'listening')
  t.teardown(async () => {
    server.close().closeAllConnections()
    await rm(folder, { recursive: true })
  })
  return folder
}

function start(folder: string, ...words: string[]) {
  const env = {
    PATH: `${folder}:/usr/bin:/bin`,
    HOME: folder,
    FLEETCTL_ENDPOINT: `unix://${folder}/fleet.sock`,
  }
  const child = spawn(process.execPath, [MAIN, ...words], { cwd: folder, env })
  const ended = Promise.all([once(child, 'exit'), buffer(child.stdout), text(child.stderr)])
  return { child, ended: ended.then(([[status], out, err]) => ({ status, out, err })) }
}

t.test('an export appears only when it is whole', async t => {
  const source = t.testdir({ rows: 'x'.repeat(300_000) })
  const archive = await buffer(packSeeds('shop', [{ source, path: '/srv/db' }], () => {}))
  const stalled = Promise.withResolvers<void>()
  const folder = await serve(t, ({ url = '' }, response) => {
    if (url.includes('slow')) response.write(archive.subarray(0, 9000), () => stalled.resolve())
    else response.end(url.includes('cut') ? archive.subarray(0, 200_000) : archive)
  })
  t.equal((await start(folder, 'export', 'shop', 'a.tar').ended).status, 0)
  t.equal((await stat(join(folder, 'a.tar'))).mode & 0o777, 0o600)
  t.match(await start(folder, 'export', 'cut', 'a.tar').ended, { status: 1, err: /cut off/ })
  const slow = start(folder, 'export', 'slow', 'a.tar')
  await stalled.promise
  slow.child.kill('SIGINT')
  t.equal((await slow.ended).status, 130)
  t.strictSame((await readdir(folder)).sort(), ['a.tar', 'appd.sock'])
  t.ok(archive.equals(await readFile(join(folder, 'a.tar'))), 'the earlier export is still there')
  t.ok(archive.equals((await start(folder, 'export', 'shop').ended).out), 'stdout gets the same bytes')
})

t.test('a tunnel is opened again, and Ctrl-C ends only the waiting', async t => {
  const app = {
    name: 'shop',
    tag: 't',
    phase: 'rolling',
    target: 1,
    good: 2,
    touched: [],
    waiting: '',
    services: [],
  }
  const waiting = Promise.withResolvers<void>()
  const folder = await serve(t, async ({ url = '', socket }, response) => {
    if (url.endsWith('/rollback-plan'))
      return void response.end(JSON.stringify({ revision: 1, from: 2, changes: [], notes: [] }))
    if (!url.includes('after')) return void response.end(JSON.stringify(app))
    const links = (await readFile(join(folder, 'links'), 'utf8')).trim().split('\n')
    if (links.length > 1) return waiting.resolve()
    await rm(links[0]!)
    socket.destroy()
  })
  // A link to the socket stands for ssh's forwarding.
  const ssh = `#!/bin/sh
    while [ "$1" != -L ]; do shift; done
    near=$(echo "$2" | cut -d: -f1); echo "$near" >> links; ln -s "$(echo "$2" | cut -d: -f2)" "$near"; exec sleep 60`
  await writeFile(join(folder, 'ssh'), ssh, { mode: 0o700 })
  const { child, ended } = start(folder, '--tunnel=bastion', 'rollback', 'shop')
  await waiting.promise
  child.kill('SIGINT')
  t.match(await ended, { status: 130, err: /trying again\n\nOnly the waiting has ended: .*\n$/ })
})
