import t from 'tap'
import { checkDiary } from './diary.ts'
import { listSources } from './sources.ts'

const found = (path: string, text: string): string[] =>
  checkDiary([{ path, text }]).map(problem => problem.replace(/ names .*/, ''))

t.test('a diary is refused, with its line', async t => {
  const cases: [text: string, words: string][] = [
    ['The first\nrelease took longer.', 'first release'],
    ['Machines of earlier releases only ping.', 'earlier releases'],
    ['The sizes are of a later run.', 'later run'],
    ['| what | measured | Goal |', 'Goal'],
    ['See issue #12.', 'issue #12'],
    ['It is faster since 1a2b3c4.', 'since 1a2b3c4'],
  ]
  for (const [text, words] of cases)
    t.strictSame(found('docs/protocols/a.md', `# A\n${text}`), [`docs/protocols/a.md:2: '${words}'`])
})

t.test('the present, upgrade notes and other files pass', async t => {
  const present = 'An older release of yours, a limit of 1048576 files, the ID of 92f854ab602d9eec.'
  t.strictSame(found('docs/a.md', present), [])
  t.strictSame(found('docs/upgrading.md', 'an earlier release'), [])
  t.strictSame(found('test/bench/a.ts', 'goal'), [])
})

t.test('the manual has no diary', async t => {
  t.strictSame(checkDiary(await listSources()), [])
})
