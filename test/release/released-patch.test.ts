// The agents of released commits update from a release that has patches of format 2, which they do not know.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { serveFolder } from '../../build/release/host/serve.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { TestMachine } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'
import { FIXED, largeRoot, UNFIXED } from '../lib/update/patch2.ts'

const folder = await temporaryFolder(t, tmpdir(), 'orlop-released-')

/** Returns the version that boots, and which of the patches, the root and the initrd the agent fetched. */
async function update(checkout: string, before: Buffer, root: Buffer) {
  const mirror = new Mirror(await temporaryFolder(t, folder, 'mirror-'))
  const machine = await TestMachine.make(before, { slotBytes: 1 << 20, trusted: mirror.rootDocument() })
  t.teardown(() => machine.remove())
  const old = { ...UNFIXED, root: before, rootHash: machine.firstRootHash }
  await mirror.channel([await mirror.release({ version: '1.1.0', ...FIXED, root, before: old })])
  const paths: string[] = []
  const server = await serveFolder(mirror.folder, { onAnswer: ({ path }) => paths.push(path) })
  await machine.write('esp/a/initrd', UNFIXED.initrd)
  await machine.write('etc/coreos/update.conf', `MIRROR=${server.url}\n`)
  const program = 'process.exitCode = await (await import(process.argv[1])).main(process.argv.slice(2))'
  const args = [
    join(checkout, 'update-engine/agent/main.ts'),
    '-now',
    `-root=${machine.folder}`,
    `-esp=${machine.folder}/esp`,
  ]
  const node = ['--input-type=module', '-e', program, '--']
  await once(spawn(process.execPath, [...node, ...args], { stdio: 'ignore' }), 'exit')
  await server.close()
  const names = paths.flatMap(
    path => /(root\.img|initrd|[^/]+\.patch)$/.exec(path)?.[0].replace(/\.\w{16}/, '') ?? [],
  )
  return [await machine.boot(), ...new Set(names)]
}

t.test("today's agent takes format 2 from these releases", async t => {
  const today = join(import.meta.dirname, '../..')
  const expected = ['1.1.0', 'root.2.patch', 'initrd.2.patch']
  t.strictSame(await update(today, UNFIXED.root, FIXED.root), expected)
  t.strictSame(await update(today, largeRoot('old'), largeRoot('newer')), expected)
})

t.test('so does the agent of 9600a615', { skip: releasedIsMissing }, async t => {
  const old = await layReleased(join(folder, '9600a615'), '9600a615')
  t.strictSame(await update(old, UNFIXED.root, FIXED.root), ['1.1.0', 'root.2.patch', 'initrd.2.patch'])
})

for (const commit of ['6acda97', '7c77519a'])
  t.test(`the agent of ${commit} takes format 1, or else chunks`, { skip: releasedIsMissing }, async t => {
    const old = await layReleased(join(folder, commit), commit)
    t.strictSame(await update(old, UNFIXED.root, FIXED.root), ['1.1.0', 'root.patch', 'initrd'])
    t.strictSame(await update(old, largeRoot('old'), largeRoot('newer')), ['1.1.0', 'root.img', 'initrd'])
  })
