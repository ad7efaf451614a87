import t from 'tap'
import { oldTrials, trialBase, trialVersion } from './trial.ts'
import { describeWaves, parseWaves } from './waves.ts'

const now = Date.parse('2026-12-18T17:00:00Z')

t.test('waves as people write them', async t => {
  t.strictSame(parseWaves('1%, 10%+4h,100%+2d', now), [
    { after: '2026-12-18T17:00:00Z', permyriad: 100 },
    { after: '2026-12-18T21:00:00Z', permyriad: 1000 },
    { after: '2026-12-20T17:00:00Z', permyriad: 10_000 },
  ])
  t.strictSame(parseWaves('0.25%@2026-12-24T08:00Z', now), [{ after: '2026-12-24T08:00:00Z', permyriad: 25 }])
  t.strictSame(parseWaves('none', now), [])
  for (const text of ['', '1', '0%', '101%', '1%+2w', '1%@tomorrow', '10%,1%+1h', '1%+2h,10%+1h', '1%,,2%'])
    t.throws(() => parseWaves(text, now), { name: 'UserError', message: /^--waves/ }, text)
  t.equal(
    describeWaves(parseWaves('1%,100%+1d', now), now),
    '1% since 2026-12-18 17:00, 100% from 2026-12-19 17:00',
  )
  t.equal(describeWaves([], now), 'everybody')
})

t.test('versions for trying', async t => {
  t.equal(trialVersion('0.1.0', Date.parse('2026-12-18T17:13:05Z')), '0.1.1-dev.261218.171305')
  t.equal(trialVersion('0.1.0', Date.parse('2026-01-02T00:03:05Z')), '0.1.1-dev.260102.305')
  t.equal(trialVersion('0.2.0-beta.1', now), '0.2.0-beta.1.dev.261218.170000')
  t.equal(trialBase('0.1.0', []), '0.1.0')
  t.equal(trialBase('0.1.0', ['0.2.0', '0.2.1-dev.261218.170000', '0.0.9']), '0.2.0')
  const trials = ['0.1.1-dev.261218.171305', '0.1.0', '0.1.1-dev.261218.90000', '0.2.0-dev.1']
  t.strictSame(oldTrials(trials, 1), ['0.1.1-dev.261218.90000'])
  t.strictSame(oldTrials(trials, 2), [])
})
