import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { admit, type Told } from './admission.ts'
import { readSecrets, withOwnSecret } from './secrets.ts'

const SAMPLE = readFileSync(new URL('../../../../image/examples/user-data', import.meta.url), 'utf8')
const OPEN = '#cloud-config\ncoreos:\n  fleet: {}\n'
const CHANGED = 'c'.repeat(64)
const secretIn = (userData: string) => /^ +secret: "(.*)"/m.exec(userData)?.[1]

/** A host with machines that are only names. */
class Host {
  readonly folder: string
  /** The secret in the user-data of each machine's last start. */
  readonly disks = new Map<string, string | undefined>()
  readonly running = new Map<string, Told | undefined>()
  /** The secret that a running machine has, if it is not that of its user-data. */
  readonly rosters = new Map<string, Told>()
  waves: (readonly string[])[] = []
  notes: string[] = []

  constructor(t: Test) {
    this.folder = join(t.testdir(), 'cluster')
  }

  async up(starting: string[], userData = SAMPLE, isSample = userData === SAMPLE): Promise<void> {
    this.waves = []
    this.notes = []
    const existing = [...this.disks.keys()]
    const ask = async (name: string) =>
      this.running.has(name) ? (this.rosters.get(name) ?? this.running.get(name)) : undefined
    const note = (line: string) => void this.notes.push(line)
    await admit(
      { folder: this.folder, userData, isSample, starting, existing, ask, note },
      async (names, fill) => {
        this.waves.push(names)
        for (const name of names) {
          const secret = secretIn(fill(userData, name))
          this.disks.set(name, secret)
          this.running.set(name, secret === undefined ? undefined : { epoch: 0, secret })
        }
      },
    )
  }
}

t.test('a new cluster gets one secret, keeps it, and the next cluster gets another', async t => {
  const host = new Host(t)
  await host.up(['a', 'b'])
  const secret = host.disks.get('a')!
  t.match(secret, /^[0-9a-f]{64}$/)
  t.strictSame([host.waves, host.notes], [[['a', 'b']], []])
  t.equal(statSync(join(host.folder, 'secrets.json')).mode & 0o777, 0o600)
  host.running.clear()
  await host.up(['a', 'b'])
  t.strictSame([...host.disks.values()], [secret, secret])
  host.disks.clear()
  await host.up(['a'])
  t.not(host.disks.get('a'), secret)
})

t.test('a later machine gets the secret of the highest epoch, and a removed one never does', async t => {
  const host = new Host(t)
  await host.up(['removed', 'b'])
  const first = host.disks.get('b')
  host.rosters.set('b', { epoch: 1, secret: CHANGED })
  await host.up(['c'])
  t.equal(host.disks.get('c'), CHANGED)
  await host.up(['removed'])
  t.equal(host.disks.get('removed'), first)
  host.disks.delete('removed')
  await host.up(['removed'])
  t.equal(host.disks.get('removed'), CHANGED, 'until it is recreated')
})

t.test('halted machines start before new ones, and are asked', async t => {
  const host = new Host(t)
  await host.up(['a'])
  host.rosters.set('a', { epoch: 1, secret: CHANGED })
  host.running.clear()
  await host.up(['a', 'b'])
  t.strictSame([host.waves, host.disks.get('b'), host.notes], [[['a'], ['b']], CHANGED, []])
  host.running.clear()
  await host.up(['c'])
  t.equal(host.disks.get('c'), CHANGED, 'with none running, the last known secret counts')
  t.match(host.notes.join(), /^no machine tells the present secret.* start a, then destroy and start c$/)
})

t.test('a cluster without a secret stays open under the sample', async t => {
  const host = new Host(t)
  await host.up(['a'], OPEN)
  t.match(host.notes.join(), /^the cluster is open: .*<secret>.*reload`/)
  await host.up(['a', 'b'])
  await host.up(['c'])
  t.strictSame([...host.disks.values()], [undefined, undefined, undefined])
  t.match(host.notes.join(), /^the cluster is open: .*made without a secret/)
  t.equal(await readSecrets(host.folder), undefined)
})

t.test("the user's own file closes an open cluster, but does not split it", async t => {
  const host = new Host(t)
  await host.up(['a', 'b'], OPEN)
  await t.rejects(host.up(['a'], SAMPLE, false), { message: 'a new secret would cut a off from b' })
  await host.up(['a', 'b'], SAMPLE, false)
  t.match(host.disks.get('a'), /^[0-9a-f]{64}$/)
  await host.up(['b'], OPEN)
  t.match(host.notes.join(), /^the cluster stays closed/)
})

t.test('with `guard: later` it closes one machine at a time', async t => {
  const host = new Host(t)
  await host.up(['a', 'b'], OPEN)
  for (const name of ['a', 'b']) await host.up([name], SAMPLE.replace('  mesh:\n', '$&    guard: later\n'))
  t.match(host.disks.get('a'), /^[0-9a-f]{64}$/)
  t.equal(host.disks.get('b'), host.disks.get('a'))
})

t.test('a machine joins a cluster whose secret the user chose', async t => {
  const host = new Host(t)
  await host.up(['a'], SAMPLE.replace('"<secret>"', `"${CHANGED}"`))
  t.strictSame(host.notes, [])
  await host.up(['b'])
  t.equal(host.disks.get('b'), CHANGED)
})

t.test('a damaged file is refused, and not quoted', async t => {
  const host = new Host(t)
  await host.up(['a'])
  const path = join(host.folder, 'secrets.json')
  for (const text of ['', 'null', `${CHANGED}"`, '{"version":1,"latest":"x","given":{}}']) {
    writeFileSync(path, text)
    await t.rejects(host.up(['a']), { message: /secrets\.json is damaged$/ })
  }
})

t.test('a standalone machine keeps a secret of its own', async t => {
  const folder = t.testdir()
  const first = await withOwnSecret(SAMPLE, join(folder, 'one'))
  t.match(secretIn(first), /^[0-9a-f]{64}$/)
  t.equal(await withOwnSecret(SAMPLE, join(folder, 'one')), first)
  t.not(await withOwnSecret(SAMPLE, join(folder, 'two')), first)
})
