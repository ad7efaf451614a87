// `orlop release --refresh` of the installed package, as a job in CI runs it: each time with an empty release folder.

import { execFile } from 'node:child_process'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { pinnedNode } from '../../../build/bundle/host/pinned.ts'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { makeKey } from '../../lib/deb/mirror.ts'
import { MovingDebian } from '../../lib/deb/moving.ts'
import { openNodeMirror, relabelledNode } from '../../lib/node-mirror.ts'
import { provideRsync } from '../../lib/rsync.ts'
import { installPackage } from '../servers/lib/operator.ts'
import { inOrder } from '../servers/lib/steps.ts'

const NEXT_NODE = pinnedNode().version.replace(/\d$/, '9')

t.setTimeout(0)
await t.test('with --publish', { timeout: 0 }, async t => {
  const [debian, node, command] = [
    await MovingDebian.start(t),
    await openNodeMirror(),
    await installPackage(t),
  ]
  t.teardown(() => node.mirror.stop())
  await provideRsync(t)
  const cwd = await temporaryFolder(t, tmpdir(), 'orlop-refresh-')
  const [web, out] = [join(cwd, 'web'), join(cwd, 'out')]
  for (const folder of [web, join(cwd, 'image/keys')]) await mkdir(folder, { recursive: true })
  await writeFile(join(cwd, 'image/keys/mirror.asc'), debian.key.armored)
  await writeFile(join(command, '../../orlop/image/keys/node/test.asc'), node.armored)
  const env = {
    ...process.env,
    ...debian.variables(),
    ORLOP_NODE_MIRROR: node.mirror.url,
    ORLOP_KEYS: join(cwd, 'keys'),
  }
  const channel = async () =>
    JSON.parse(atob(JSON.parse(await readFile(join(web, 'channel/amd64/stable.json'), 'utf8')).payload))
  const offered = async () => (await channel()).releases.map(({ version }) => version)
  const release = (...words) =>
    new Promise(resolve => {
      const all = [command, 'release', '--extension', 'tree', '--publish', web, '--out', out, ...words]
      execFile(process.execPath, all, { cwd, env }, (error, stdout, stderr) => {
        console.log(
          `# $ orlop release ${words.join(' ')}\n${(stderr + stdout).slice(-3000).replace(/^/gm, '#   ')}`,
        )
        resolve({ status: error?.code ?? 0, stdout, stderr })
      })
    })

  await inOrder(t, {
    async 'a second run makes no release, though the index is newer, and signs the channel again'(t) {
      t.match(await release('--refresh'), { status: 0, stdout: /^release \d{4}\.\d+\.0,/ })
      const before = await channel()
      await rm(out, { recursive: true })
      await debian.publish()
      t.has(await release('--refresh'), {
        status: 0,
        stdout: 'Nothing has changed, so there is no release.\n',
      })
      t.strictSame((await channel()).releases, before.releases)
      t.ok((await channel()).expires > before.expires)
    },
    async "a Node of an unknown signer is left out, and Debian's fix is released"(t) {
      await node.publish(NEXT_NODE, { secret: (await makeKey()).secret })
      debian.held.clear()
      await debian.publish()
      const { status, stdout, stderr } = await release('--refresh', '--json', '--notes', 'From CI.')
      t.equal(status, 1)
      t.match(stderr, "Node's fixes do not arrive")
      const { version, notes } = JSON.parse(stdout)
      t.match(
        notes,
        new RegExp(`^From CI.\n\nopenssl \\S+ → ${debian.fixed('libssl3t64')}, names CVE-[^\n]*\n\nopenssl `),
      )
      t.equal((await offered()).at(-1), version)
    },
    async "Node's fix is released, after a rehearsal"(t) {
      await node.publish(NEXT_NODE, { binary: await relabelledNode(NEXT_NODE) })
      const { status, stdout, stderr } = await release('--refresh', '--rehearse', '--json')
      t.match(stderr, /Rehearsing the update .*passed/)
      t.strictSame([status, JSON.parse(stdout).notes], [0, `node ${pinnedNode().version} → ${NEXT_NODE}`])
      t.equal((await offered()).length, 3)
    },
    async 'a release without --refresh does not take the fixes back'(t) {
      t.match(await release('--version', '9999.0.0'), { status: 1, stderr: /would go down .*add --refresh/ })
      t.equal((await readdir(join(web, 'release/amd64'))).length, 3)
    },
  })
})
