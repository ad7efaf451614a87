import t from 'tap'
import { listSources } from './sources.ts'
import { checkWording } from './wording.ts'

const found = (path: string, text: string): string[] =>
  checkWording([{ path, text }]).map(problem => problem.replace(/;.*/, ''))

t.test('private wording is refused, with its line', async t => {
  const cases: [path: string, text: string, words: string][] = [
    ['build/a.ts', "fail('it is not made anew')", 'anew'],
    ['build/a.ts', 'fail("this is no unit")', 'is no'],
    ['daemons/a.ts', `fail(\`\${name} is no \${kind}\`)`, 'is no'],
    ['daemons/a.ts', 'const help = `labels that are\nno address`', 'are no'],
    ['daemons/a.ts', "if (/'/.test(a)) fail('that was no answer')", 'was no'],
    ['image/overlay/usr/bin/a', 'echo "$1 is no disk"', 'is no'],
    ['image/a.service', 'Description=Make the keys anew', 'anew'],
    ['daemons/a.ts', `say(\`\${name}: point \${point.number} is off-site\`)`, 'point'],
    ['daemons/a.ts', `say(\`\${isAll ? 'All points' : 'Some'} will be sent\`)`, 'points'],
    ['daemons/a.ts', "const usage = 'APP [POINT]'", 'POINT'],
    ['daemons/a.ts', "const header = ['POINT', 'TIME']", 'POINT'],
    ['daemons/a.ts', "say('It has no point.')", 'point'],
  ]
  for (const [path, text, words] of cases)
    t.strictSame(found(path, `\n${text}`), [`${path}:2 says '${words}'`], text)
})

t.test('plain English passes, and so does all but messages', async t => {
  const cases: [path: string, text: string][] = [
    ['build/a.ts', "fail('there is no disk. There are no keys')"],
    ['build/a.ts', 'const help = `if there\n  is no disk`'],
    ['build/a.ts', "fail('it is no longer a member, is not a unit, and is no larger than 1 MiB')"],
    ['build/a.ts', "// It's made anew.\nconst anew = /is no unit/"],
    ['build/a.test.ts', "t.match(olderRelease, 'this is no unit')"],
    ['test/lib/a.ts', "expect('this is no unit')"],
    ['image/a.service', '# This is no message.'],
    ['daemons/a.ts', "fail('/srv is a mount point, or points to one. Point the MX record at it')"],
    ['daemons/a.ts', "ask('/apps/*/points', 'point', 'orlop-point.json', 'orlop-backup@points')"],
    ['daemons/a.ts', `say(\`backup \${nameOf(point, points)} is off-site\`)`],
  ]
  for (const [path, text] of cases) t.strictSame(found(path, text), [], text)
})

t.test('the messages are in plain English', async t => {
  t.strictSame(checkWording(await listSources()), [])
})
