import t from 'tap'
import { seeded } from '#lib/seeded.ts'
import { afterCheck, afterFailure, afterPass, holdRequestsOf, NO_FINDINGS, searchAt } from './search.ts'

/** Searches until nothing is left to try. `needs` has pairs of sources, of which the first is held with the second. */
function search(count, bad, cause, needs = []) {
  const place = cause === 'rollout' ? 'machines' : 'builder'
  const all = Array.from({ length: count }, (_, at) => ({ source: `s${at}`, from: '1', to: '2' }))
  const released = new Set()
  let [findings, tries, failures] = [NO_FINDINGS, 0, 0]
  for (let round = 0; round < 200; round++) {
    const held = new Set(holdRequestsOf(findings).map(({ source }) => source))
    for (const [one, other] of needs) if (held.has(other)) held.add(one)
    const uploads = all.filter(({ source }) => !held.has(source) && !released.has(source))
    const before = findings
    findings = afterCheck(findings, place, uploads)
    if (findings !== before) continue
    if (uploads.length === 0)
      return { held: [...held].sort(), tries, failures, isOpen: Boolean(searchAt(findings, place)) }
    tries++
    if (uploads.some(({ source }) => bad.includes(source))) {
      failures++
      findings = afterFailure(findings, { cause, detail: '', at: 0, uploads })
    } else {
      for (const { source } of uploads) released.add(source)
      findings = afterPass(findings, place, ({ source }) => released.has(source))
    }
  }
  throw new Error('the search does not end')
}

for (const cause of ['rehearsal', 'rollout'])
  t.test(`${cause}: one bad source of up to 100 is found within the bound, wherever it stands`, async t => {
    const wrong = []
    for (let count = 1; count <= 100; count += count < 20 ? 1 : 16)
      for (let at = 0; at < count; at++) {
        const { held, tries, isOpen } = search(count, [`s${at}`], cause)
        if (`${held}` !== `s${at}` || isOpen || tries > Math.ceil(Math.log2(count)) + 3)
          wrong.push({ count, at, held, tries })
      }
    t.strictSame(wrong, [])
  })

t.test('several bad sources are all found, and no good one stays held', async t => {
  const random = seeded(1)
  const wrong = []
  for (let run = 0; run < 300; run++) {
    const count = 2 + Math.floor(random() * 30)
    const bad = [...new Set([0, 1, 2].map(() => `s${Math.floor(random() * count)}`))].sort()
    const { held } = search(count, bad, run % 2 ? 'build' : 'rollout')
    if (`${held}` !== `${bad}`) wrong.push({ count, bad, held })
  }
  t.strictSame(wrong, [])
})

t.test('sources that need each other do not make a search endless', async t => {
  t.strictSame(search(2, ['s1'], 'build', [['s1', 's0']]).held, ['s1'], 'the library goes out first')
  const both = [
    ['s1', 's0'],
    ['s0', 's1'],
  ]
  t.has(search(2, ['s1'], 'build', both), { held: ['s0', 's1'], isOpen: false })
})

t.test('the kernel is left out first, and on the machines it is not tried again to be sure', async t => {
  const uploads = ['curl', 'jq', 'linux', 'sudo'].map(source => ({ source, from: '1', to: '2' }))
  const open = afterFailure(NO_FINDINGS, { cause: 'rollout', detail: 'halted', at: 0, uploads })
  t.match(holdRequestsOf(open), [{ source: 'linux', upTo: undefined }])
  t.strictSame(holdRequestsOf(afterPass(open, 'machines', ({ source }) => source !== 'linux')), [
    { source: 'linux', upTo: '2', cause: 'rollout', why: '2 has failed on a machine: halted' },
  ])
})
