import t from 'tap'
import { judgeRecord } from './records.ts'

const text = '{}'
for (const [name, evidence, kind, why] of [
  ['was never written', { file: 'absent' }, 'new'],
  ['of an earlier release has no witness', { file: { text } }, 'found'],
  ['is there', { file: { text }, hasWitness: true }, 'found'],
  ['is lost', { file: 'absent', hasWitness: true }, 'unknown', /volumes.json is lost .*remove \/etc\/orlop/],
  ['cannot be read', { file: 'unreadable' }, 'unknown', /cannot be read$/],
  ['went with STATE', { file: 'absent', isStateLost: true }, 'unknown', /^STATE is lost/],
  ['is in memory alone', { file: { text }, isStateLost: true }, 'unknown', /^STATE is lost/],
])
  t.test(`a record ${name}`, async t => {
    const reading = judgeRecord('volumes.json', { isStateLost: false, hasWitness: false, ...evidence })
    t.match(reading, { kind, ...(why && { why }), ...(kind === 'found' && { text }) })
  })
