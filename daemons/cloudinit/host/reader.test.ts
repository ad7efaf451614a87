import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { renderFindings } from '../cloudconfig/render.ts'
import { readSettings } from '../cloudinit-flags.ts'
import { NO_METADATA } from '../metadata/metadata.ts'
import { Reader } from './reader.ts'

t.test('what a configuration says is told whatever becomes of the others that it names', async t => {
  let count = 0
  const server = createServer((request, response) => {
    count++
    if (request.url === '/broken') response.destroy()
    else response.end('{"ignition":{"version":"3.0.0"},"storage":{"files":[{"path":"/etc/b","mode":755}]}}')
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const config = {
    ignition: {
      version: '3.3.0',
      config: { merge: ['/broken', '/good'].map(path => ({ source: `${base}${path}` })) },
    },
    storage: { files: [{ path: '/etc/a', mode: 644 }] },
  }
  const read = async (mode: string) => {
    const call = readSettings([mode, 'x'])
    if (call.kind !== 'run') throw new Error(call.kind)
    const userData = Buffer.from(JSON.stringify(config))
    const found = { source: 'flag', place: 'x', userData, metadata: NO_METADATA, networkFiles: [] } as const
    const part = await new Reader(call.settings, () => undefined).read(
      { ...found, networkFiles: [] },
      NO_METADATA,
    )
    return renderFindings(part.findings).map(line => line.replaceAll(base, 'S').replace(/^line \S+ /, ''))
  }
  t.strictSame(await read('--validate'), [
    'warning: S/broken: the connection broke (tried 2 times); its content is not checked',
    'warning: S/good, line 1:70: mode is decimal: 755 is 1363; 0755 is written 493',
    'warning: mode is decimal: 644 is 1204; 0644 is written 420',
  ])
  t.equal(count, 3, 'each is asked for once, and the broken one once more')
  t.match((await read('--dry-run'))[0], /^error: S\/broken: /)
})
