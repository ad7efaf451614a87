import t from 'tap'
import { patchPolicy } from '../patch.ts'
import { DEFAULT_POLICY } from '../rollout/model.ts'
import { patchOf, textsOf } from './rules.ts'

const POLICY = {
  stages: [
    { permyriad: 29, soakMinutes: 5 },
    { permyriad: 10_000, soakMinutes: 0 },
  ],
  limit: { failures: 3, ratio: 0.07 },
  silentMinutes: 90,
  window: { days: [0, 1, 2, 3], from: '22:00', to: '04:00', timeZone: 'Asia/Tokyo' },
  periodLimit: { machines: 5, minutes: 10 },
  concurrentMax: 4,
}

t.test('the form carries every rule, there and back', async t => {
  const [plain, full] = [textsOf(DEFAULT_POLICY, 'UTC'), textsOf(POLICY, 'UTC')]
  t.strictSame([full.ratio, full.stages[0].share], ['7', '0.29'])
  t.strictSame(patchPolicy(DEFAULT_POLICY, patchOf(plain, full)), POLICY)
  t.strictSame(patchPolicy(POLICY, patchOf(full, plain)), DEFAULT_POLICY)
})

t.test('only edited rules are sent', async t => {
  const texts = textsOf(POLICY, 'UTC')
  t.strictSame(patchOf(texts, texts), {})
  t.strictSame(patchOf(texts, { ...texts, concurrentMax: '', silentMinutes: '60' }), {
    silentMinutes: 60,
    concurrentMax: null,
  })
})
