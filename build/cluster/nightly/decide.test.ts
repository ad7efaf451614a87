import { mkdir, readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { fixOf, NOW, reportWith } from '../../../test/lib/fixes.ts'
import { startOf } from '../order.ts'
import { baselineOf, nextFixes, spentOf, targetOf } from './decide.ts'
import { withCache } from './host/cache.ts'

const VERSIONS = ['1.0.1', '1.0.2', '1.0.3', '1.0.4', '1.0.5', '1.0.6']

t.test('a release is deleted only if no machine is known to need it', async t => {
  t.strictSame(spentOf(VERSIONS, { running: [] }), [], 'a new update server knows nothing')
  t.strictSame(spentOf(VERSIONS, { running: ['1.0.2', '1.0.6'] }), ['1.0.1', '1.0.3'])
  const rollout = { version: '1.0.1', before: '1.0.3', state: 'running', isBack: true }
  t.strictSame(spentOf(VERSIONS, { running: ['1.0.6'], rollout }), ['1.0.2'])
})

t.test('the release that has passed its first stage stays, and is followed after a halt', async t => {
  const fleet = {
    running: ['1.0.1', '1.0.1', '1.0.2'],
    rollout: { version: '1.0.6', state: 'halted', before: '1.0.1', passed: '1.0.3' },
  }
  t.strictSame([spentOf(VERSIONS, fleet), baselineOf(VERSIONS, fleet)], [[], '1.0.3'])
})

t.test("a roll-out is never started against a halt or a person's decision", async t => {
  const target = (memory, rollout) => targetOf(memory, VERSIONS, { running: ['1.0.5'], rollout })
  t.equal(target({ pending: '1.0.6' }, { version: '1.0.5', state: 'halted' }), '1.0.6')
  t.equal(target({}, undefined), '1.0.6', 'a new update server')
  t.equal(target({ pending: '1.0.6' }, { version: '1.0.6', state: 'halted' }), undefined)
  t.equal(target({ pending: '1.0.6' }, { version: '1.0.5', state: 'paused' }), undefined)
  t.equal(target({}, { version: '1.0.5', state: 'done', isBack: true }), undefined)
})

t.test('a fix that replaces a waiting one has waited as long', async t => {
  const old = fixOf({ release: '1.0.2', cves: ['CVE-2026-1'], cveCount: 1 })
  const change = { source: 'openssl', from: old.to, to: '3.5.11-1', cves: ['CVE-2026-9'], cveCount: 1 }
  const next = running =>
    nextFixes(reportWith({ fixes: [old] }), [change], { baseline: '1.0.2', running, nowMs: NOW })
  t.strictSame(next(['1.0.1', '1.0.2']), [
    { ...change, from: old.from, cves: ['CVE-2026-9', 'CVE-2026-1'], cveCount: 2, since: old.since },
  ])
  t.strictSame(next(['1.0.2']), [{ ...change, since: NOW }])
})

t.test('the run begins two hours before the window', async t => {
  t.strictSame(['03:00-06:00', 'Sun 00:30-02:00', 'any'].map(startOf), ['01:00', '22:30', '01:00'])
})

t.test('after a power cut only the downloads of the cache are kept', async t => {
  const root = t.testdir()
  useEnvironment(t, { ...process.env, ORLOP_CACHE: root })
  const left = async mark => {
    for (const kind of ['debs', 'tools']) await mkdir(join(root, kind, 'a'.repeat(64)), { recursive: true })
    if (mark !== undefined) await writeFile(join(root, 'unsynced'), mark)
    return (await withCache(() => readdir(root))).filter(name => ['debs', 'tools', 'unsynced'].includes(name))
  }
  t.strictSame(await left(), ['debs', 'tools', 'unsynced'])
  t.notOk((await readdir(root)).includes('unsynced'))
  t.strictSame(await left('another boot'), ['debs', 'unsynced'])
})
