import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { BUGS, importPlanted, MISTAKES, plant } from './plant.ts'

const ROOT = join(import.meta.dirname, '../../..')

t.test('the source has what each bug changes, once', t => {
  for (const bug of BUGS)
    for (const file of new Set(bug.edits.map(edit => edit.file))) {
      const source = readFileSync(join(ROOT, file), 'utf8')
      t.not(plant(bug, file, source), source, `${bug.name} in ${file}`)
    }
  t.equal(new Set(BUGS.map(({ name }) => name)).size, BUGS.length, 'no name stands for two')
  t.strictSame(
    MISTAKES.map(({ test }) => test).filter(test => !existsSync(join(ROOT, test))),
    [],
    'the tests that must find mistakes exist',
  )
  t.throws(() => plant(BUGS[0], BUGS[0].edits[0].file, ''), /voteTwice looks for .* 0 times/)
  t.end()
})

t.test('only the copy that is asked for has the bug', async t => {
  const module = import.meta.resolve('../../../update-engine/server/rollout/advance.ts')
  const rollout = { state: 'running', stage: 0, stages: [{}, { soakMinutes: 1 }], excused: 0 }
  const tally = { failed: 1, good: 99, underWay: 0 }
  const policy = { limit: { failures: 5, ratio: 0 } }
  const planted = await importPlanted('firstNotStrict', module)
  const { advance } = await import(module)
  t.equal(advance(rollout, tally, policy, 0), 'halt')
  t.not(planted.advance({ ...rollout, stages: [{ soakMinutes: 9 }, {}] }, tally, policy, 0), 'halt')
  await t.rejects(importPlanted('none', module), /no bug is called none/)
})
