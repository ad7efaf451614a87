import t from 'tap'
import { describeFailure } from '../errors.ts'
import { readTagWords } from './redeploy.ts'

const DIGEST = `@sha256:${'0a'.repeat(32)}`

function refusalOf(...words: string[]): string | undefined {
  try {
    readTagWords(words)
    return undefined
  } catch (error) {
    return describeFailure(error)
  }
}

t.test('tags and digests are read by service', async t => {
  t.strictSame(readTagWords([]), {})
  t.strictSame(readTagWords(['web=sha-4f2a', `a.b=${DIGEST}`, `constructor=_1.2${DIGEST}`, 'web=sha-4f2a']), {
    web: 'sha-4f2a',
    'a.b': DIGEST,
    constructor: `_1.2${DIGEST}`,
  })
})

t.test('every other word is refused in one line', async t => {
  const cases: [RegExp, string[]][] = [
    [
      /names no service and tag/,
      ['web', '=1', '--yes', '-x=1', '__proto__=1', 'a b=1', `${'a'.repeat(64)}=1`],
    ],
    [/write one after the =/, ['web=']],
    [/the repository stays/, ['web=other/image', 'web=other:1', 'web=../x']],
    [/write a digest as/, [`web=${DIGEST.slice(1)}`, `web=${DIGEST}0`, 'web=@sha256:0a', `web=${DIGEST}\n`]],
    [/a tag has up to/, ['web=-1', 'web=.1', 'web=1\n', 'web=1 2', 'web=$TAG', 'web=é', 'web=a=b', 'web=1@']],
    [/a tag has up to/, [`web=${'a'.repeat(129)}`, `web=\x1b[2J${'a'.repeat(1e6)}`]],
    [/for themselves/, ['web=orlop-0123456789ab']],
  ]
  for (const [expected, words] of cases)
    for (const word of words) {
      t.match(refusalOf(word), expected)
      t.match(refusalOf(word), /^\P{Cc}{1,250}$/u)
    }
  t.match(refusalOf('web=1', 'web=2'), /^web is given two tags/)
  t.match(refusalOf(...Array.from({ length: 101 }, (_, at) => `s${at}=1`)), /^more than 100 services/)
})
