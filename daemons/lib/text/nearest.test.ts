import t from 'tap'
import { nearest } from './nearest.ts'

t.test('finds what was meant, and nothing for a word that is far off', async t => {
  const known = ['build', 'quick', 'concurrentMax', 'window', 'write_files', 'up']
  const meant = {
    biuld: 'build',
    quik: 'quick',
    concurentMax: 'concurrentMax',
    Window: 'window',
    'WRITE-FILES': 'write_files',
    banana: undefined,
    go: undefined,
  }
  for (const [word, name] of Object.entries(meant)) t.equal(nearest(word, known), name, word)
  t.equal(nearest('a'.repeat(200), ['a'.repeat(201)]), undefined, 'a long word is not compared')
})
