import t from 'tap'
import { groupPrograms, loaderSource } from './loader.ts'

const list: [string, string][] = [
  ['new-name', 'daemons/a.ts'],
  ['other', 'daemons/b.ts'],
  ['first-name', 'daemons/a.ts'],
]

t.test('names of one module share a bundle', async t => {
  const groups = [...groupPrograms(new Map(list))].map(([name, group]) => [name, [...group.keys()]])
  t.strictSame(groups, [
    ['first-name', ['first-name', 'new-name']],
    ['other', ['other']],
  ])
})

t.test('the loader does not depend on the order of the list', async t => {
  t.equal(loaderSource(groupPrograms(new Map(list))), loaderSource(groupPrograms(new Map(list.toReversed()))))
})
