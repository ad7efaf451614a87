import t from 'tap'
import { NOTES_BYTES_MAX } from '../release/notes.ts'
import { cvesIn, entriesSince, parseChangelog } from './changelog.ts'
import { changesBetween, contentsOf, inputsOf, lockOfSame } from './compare.ts'
import { notesOf } from './notes.ts'
import { warningsOn } from './warnings.ts'

const DAY = 86_400
const entry = (source, version, day, text) =>
  `${source} (${version}) trixie; urgency=medium\n\n  * ${text}\n\n -- A B <a@example.org>  Fri, 0${day} Jan 2027 10:00:00 +0100\n\n`
const dayOf = day => Date.parse(`2027-01-0${day}T00:00:00Z`) / 1000

/** Each package is `GROUP SOURCE NAME VERSION`. */
function contents(lines, date = 1, node = '24.24.0') {
  const rows = lines.map(line => line.split(' '))
  const packages = rows.map(([, source, name, version]) => ({
    ...{ name, version, sha256: `${name} ${version}` },
    path: `pool/main/x/${source}/${name}.deb`,
  }))
  const groups = Object.fromEntries(
    [...Map.groupBy(rows, ([group]) => group)].map(([group, own]) => [group, own.map(row => row[2])]),
  )
  const lock = { date, suites: [{ name: 'trixie' }], groups, packages }
  return contentsOf(lock, { extensions: ['ingress'] }, node)
}

const BASE = [
  'root util-linux bsdutils 1:2.41-5',
  'root util-linux mount 2.41-5',
  'kernel linux-signed-amd64 linux-image-6.12.121 6.12.121-1',
  'extension-ingress haproxy haproxy 3.0-1',
  'extension-nfs nfs nfs 1',
  'tools qemu qemu 10',
]
const replaced = (from, to) => BASE.map(line => line.replaceAll(from, to))
const changes = lines =>
  changesBetween(contents(BASE), contents(lines), 'wait').map(
    ({ source, from, to }) => `${source} ${from} ${to}`,
  )

t.test('only what reaches machines counts as a change', async t => {
  const later = contents(replaced('qemu 10', 'qemu 9').with(4, 'extension-nfs nfs nfs 2'), 99)
  t.equal(inputsOf(later), inputsOf(contents(BASE)))
  t.strictSame(lockOfSame(later, contents(BASE)), { ...later.lock, date: 1 })
  t.not(inputsOf(contents(BASE, 1, '24.25.0')), inputsOf(contents(BASE)))
  t.equal(lockOfSame(contents(replaced('3.0-1', '3.0-2')), contents(BASE)), undefined)
})

t.test('changes are grouped by source, and none may go down', async t => {
  t.strictSame(changes(replaced('2.41-5', '2.41-6')), ['util-linux 2.41-5 2.41-6'])
  t.strictSame(changes(replaced('6.12.121', '6.12.122')), ['linux-signed-amd64 6.12.121-1 6.12.122-1'])
  t.strictSame(changes(BASE.with(3, 'root zlib zlib 1')), ['haproxy 3.0-1 ', 'zlib  1'])
  t.throws(
    () => changes(replaced('6.12.121', '6.12.99')),
    /linux-image-6.12.99 would go down from 6.12.121-1/,
  )
  t.throws(() => changes(replaced('mount 2.41-5', 'mount 2.41-5~1')), {
    message: /^the package mount would/,
    hint: 'wait',
  })
})

t.test('the entries of a changelog that an older package lacks', async t => {
  const since = (text, from, to, day = 1) =>
    cvesIn(entriesSince(parseChangelog(text), { from, to }, dayOf(day)))
  const plain = [3, 2, 1].map(n => entry('xz', `1.0-${n}`, n + 1, `CVE-2027-000${n}, CVE-2027-0003`)).join('')
  t.strictSame(since(plain, '1.0-1', '1.0-3'), ['CVE-2027-0003', 'CVE-2027-0002'])
  t.strictSame(since(plain, '1.0-2+b1', '1.0-3+b2'), ['CVE-2027-0003'])
  t.strictSame(since(plain, '1.0-3', '1.0-3+b1'), [], 'a rebuild has no entry')
  t.strictSame(
    since(plain, '2:9-1', '2:9-3', 3),
    ['CVE-2027-0003', 'CVE-2027-0002'],
    'other numbers: by date',
  )
  const kernel =
    entry('linux-signed-amd64', '6.12.122+1', 3, 'CVE-2027-0009') +
    entry('linux', '6.12.121-1', 2, 'CVE-2027-0001')
  t.strictSame(since(kernel, '6.12.121-1', '6.12.122-1'), ['CVE-2027-0009'])
  t.strictSame(since('\0 (\n -- \n', '1', '2'), [])
})

t.test('notes', async t => {
  const change = { source: 'x', from: '1', to: '2', cves: ['CVE-2027-0001'], cveCount: 1 }
  const entries = parseChangelog(entry('xz', '2', 1, 'Mend \x1b[2J CVE-2027-0001.'))
  const linux = { ...change, source: 'linux', cves: [], cveCount: 300, entries: [] }
  t.match(
    notesOf([linux, { ...change, entries }]),
    /^linux 1 → 2, names 300 CVEs\nx 1 → 2, names CVE-2027-0001\n\nx 2\n {2}\* Mend [ -~]+$/,
  )
  const many = notesOf(Array(2000).fill({ ...change, entries }))
  t.ok(Buffer.byteLength(JSON.stringify(many)) < NOTES_BYTES_MAX)
  t.match(many, /\(\d+ more entries are left out\)$/)
})

t.test('a stopped mirror and the end of support are told', async t => {
  const keys = (date, ageDays) =>
    warningsOn(contents(BASE, Date.parse(date) / 1000 - ageDays * DAY), Date.parse(date)).map(
      ({ key }) => key,
    )
  t.strictSame(keys('2027-01-10', 1.9), [])
  t.strictSame(keys('2027-01-10', 2.1), ['stale-mirror'])
  t.strictSame(keys('2028-03-01', 0), ['end-of-debian', 'end-of-node'])
})
