import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { blocksOf, TestMachine } from '../../../test/lib/update/machine.ts'
import { Mirror } from '../../../test/lib/update/mirror.ts'
import { serveFiles } from '../../../test/lib/update/web.ts'
import { Machine } from '../../agent/host/machine.ts'
import { fetchByName } from './fetch.ts'
import { ExtensionStore } from './store.ts'

for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name]

t.test("an extension comes through the agent's proxy, from the mirror that has it", async t => {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const root = blocksOf([1, 2])
  await mirror.release({ version: '1.0.0', root, extensions: { nfs: blocksOf([3, 4]) } })
  const disk = await TestMachine.make(root, { slotBytes: 1 << 16, trusted: mirror.rootDocument() })
  const direct = await serveFiles(new Map())
  const proxy = await serveFiles(new Map(), ({ path, give }) =>
    give(path.startsWith('good/') ? readFileSync(join(mirror.folder, path.slice(5))) : Buffer.from('{')),
  )
  t.teardown(() =>
    Promise.all([direct.close(), proxy.close(), disk.remove(), rm(mirror.folder, { recursive: true })]),
  )
  await disk.write('etc/coreos/update.conf', `MIRROR=${direct.url}/bad,${direct.url}/good\n`)
  await disk.write('etc/default/update-engine', `# Ours\nHTTP_PROXY="${proxy.url}"\n`)
  const lines: string[] = []
  const found = await fetchByName(['nfs'], {
    machine: new Machine(disk.folder, join(disk.folder, 'esp')),
    store: new ExtensionStore(join(disk.folder, 'extensions')),
    warn: line => lines.push(line),
  })
  t.strictSame(
    found.map(({ name }) => name),
    ['nfs'],
  )
  t.equal(direct.requests.length, 0)
  t.match(lines.join('\n'), /^another mirror is used: \S+\/bad\/release\/amd64\/1.0.0\/release.json[^\n]+$/)
})

t.test("a signed release of another version is refused in place of the running one's", async t => {
  const mirror = new Mirror(t.testdir())
  const root = blocksOf([1, 2])
  await mirror.release({ version: '0.9.0', root, extensions: { nfs: blocksOf([3, 4]) } })
  const disk = await TestMachine.make(root, { slotBytes: 1 << 16, trusted: mirror.rootDocument() })
  const web = await serveFiles(new Map(), ({ path, give }) =>
    give(readFileSync(join(mirror.folder, path.replace('1.0.0', '0.9.0')))),
  )
  t.teardown(() => Promise.all([web.close(), disk.remove()]))
  await disk.write('etc/coreos/update.conf', `MIRROR=${web.url}\n`)
  const store = new ExtensionStore(join(disk.folder, 'extensions'))
  await t.rejects(fetchByName(['nfs'], { machine: new Machine(disk.folder), store, warn: () => {} }), {
    message: /1\.0\.0\/release.json describes version 0\.9\.0/,
  })
})
