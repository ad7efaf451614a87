import t from 'tap'
import { WHY_LENGTH_MAX } from '#lib/fixes/report.ts'
import { Findings, placed } from './tolerance.ts'

t.test('a topic is one warning of one line, which keeps its hint however much is found', async t => {
  const findings = new Findings()
  for (const finding of ['a\nb', 'c', 'c']) findings.tolerate('size', finding)
  for (let at = 0; at < 500; at++) findings.tolerate('kernel', `the kernel has no module m${at}`)
  const [size, kernel, ...rest] = findings.warnings()
  t.strictSame(size, {
    key: 'build-size',
    what: 'The system nearly fills its partition',
    why: 'a b; c. Once it does not fit, no fix arrives. Upgrade Orlop, or take a smaller variant.',
  })
  t.strictSame([kernel!.why.length, rest], [WHY_LENGTH_MAX, []])
  t.match(kernel!.why, /^the kernel has no module m0; .*… \(500 in all\)\. If you use it, .* successor\.$/)
})

t.test('only files that a user can have are named', async t => {
  t.strictSame(
    ['image/prune.json', 'image/variants/lab.json: drop'].map(place => placed(place, 'gone')),
    ['gone', 'image/variants/lab.json: drop: gone'],
  )
})
