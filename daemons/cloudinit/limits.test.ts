import { gzipSync } from 'node:zlib'
import t from 'tap'
import { renderFindings } from './cloudconfig/render.ts'
import { Unpacker } from './cloudconfig/unpack.ts'
import { compileConfig } from './config.ts'

const HEAD = '#cloud-config\n'
const LONG = 'a'.repeat(65_537)

function findings(text: string): string[] {
  return renderFindings(compileConfig(Buffer.from(text), { substitutes: {} }).findings)
}

function ignition(sections: object, config: object = {}): string {
  return JSON.stringify({ ignition: { version: '3.3.0', config }, ...sections })
}

t.test('names and keys have a limit, contents have none of their own', async t => {
  t.strictSame(findings(`${HEAD}write_files: [{path: /etc/a, content: ${LONG}}]`), [])
  t.strictSame(findings(`${HEAD}coreos: {fleet: {metadata: ${LONG}}}`), [
    'line 2:28: error: "metadata" is longer than 65536 characters',
  ])
  t.strictSame(findings(`${HEAD}? ${LONG}\n: b`), ['line 2:3: error: a key is longer than 1024 characters'])
  const file = (path: string) => ({ storage: { files: [{ path, contents: { source: `data:,${LONG}` } }] } })
  t.strictSame(findings(ignition(file('/etc/a'))), [])
  t.match(findings(ignition(file(`/${LONG}`))).join(), /files\[0\]\.path is longer than 65536 characters$/)
  t.match(findings(ignition({ [LONG]: 1 })).join(), /a key is longer than 4096 characters$/)
  const old = {
    ignition: { version: '2.2.0' },
    networkd: { units: [{ name: `${'a'.repeat(250)}.network` }] },
  }
  t.match(findings(JSON.stringify(old)).join(), /error: name is longer than 255 characters$/)
})

t.test('packed contents share one limit, and a failure counts against it', async t => {
  const packed = gzipSync('a'.repeat(600))
  const unpacker = new Unpacker(1000)
  t.equal(unpacker.unpack(packed).toString(), 'a'.repeat(600))
  t.equal(unpacker.unpack(packed), 'too large')
  t.equal(unpacker.unpack(gzipSync('abc')), 'too large')
  t.equal(new Unpacker().unpack(Buffer.from('ab')), 'invalid')
  t.equal(
    new Unpacker().unpack(Buffer.concat([packed, gzipSync('b')])).length,
    601,
    'the last size is not all',
  )
})

t.test('merged configurations share the limits on their number and their values', async t => {
  const merging = (count: number, child: string) =>
    ignition({}, { merge: Array.from({ length: count }, () => ({ source: `data:,${child}` })) })
  t.strictSame(findings(merging(256, ignition({}))), [])
  t.match(findings(merging(300, ignition({}))).join(), /^[^,]*more than 256 configurations are merged$/)
  const large = ignition({ passwd: { users: [{ name: 'a', groups: Array(51_000).fill('b') }] } })
  t.match(findings(merging(2, large)).join(), /the configuration is too large: more than 100000 values$/)
})

t.test('a long report is cut, and keeps its errors', async t => {
  const unknown = Object.fromEntries(Array.from({ length: 150 }, (_, index) => [`k${index}`, 1]))
  const lines = findings(ignition({ ...unknown, passwd: 1 }))
  t.equal(lines.length, 101)
  t.match(lines.slice(-2).join('\n'), /error: passwd must be an object\n.*warning: and 51 more$/)
  const contents = `[Service]\n${'A=\u00a0\n'.repeat(12)}invalid\n`
  t.match(
    findings(ignition({ systemd: { units: [{ name: 'a.service', contents }] } })).at(-1),
    /error: a\.service: and 3 more problems in this unit$/,
  )
})
