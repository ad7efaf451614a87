// These tests cover the command line itself: help, and the messages for unknown arguments.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { commandHelp } from '../../build/cli/command.ts'
import { COMMANDS } from '../../build/cli/host/commands.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { ROOT } from '../vm/lib/image.ts'
import { saysOneLine } from './lib/answer.ts'
import { runOrlop, type Said } from './lib/checkout.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const orlop = (...words: string[]): Promise<Said> => runOrlop({ checkout: ROOT, words })

t.test('help, version, and the launcher', async t => {
  const overview = await orlop('--help')
  t.match(overview, { code: 0, stderr: '' })
  for (const { name } of COMMANDS) t.match(overview.stdout, new RegExp(`^  ${name} `, 'm'))
  t.strictSame(await orlop(), overview, 'without words')
  t.match(await orlop('-v'), { code: 0, stdout: /^orlop \d+\.\d+\.\d+ \(commit \w+(, modified)?\)\n$/ })
  const launched = await new Promise<string>(resolve =>
    execFile(process.execPath, [join(ROOT, 'build/cli/orlop.mjs'), '--help'], (_error, stdout) =>
      resolve(stdout),
    ),
  )
  t.equal(launched, overview.stdout, 'through the launcher')
})

t.test('every command explains itself, with examples', async t => {
  for (const command of COMMANDS) {
    const { name, examples } = command
    t.match(commandHelp(command), `usage: orlop ${name}`)
    t.ok(examples.length > 0 && commandHelp(command).includes(examples[0]![0]), `${name} has examples`)
  }
  const expected = { code: 0, stdout: `${commandHelp(COMMANDS[0]!)}\n`, stderr: '' }
  t.strictSame(await orlop('build', '--help'), expected)
  t.strictSame(await orlop('help', 'build'), expected)
})

t.test('wrong words get one line and status 2', async t => {
  const cases: [words: string[], pattern: RegExp][] = [
    [['frobnicate'], /no command 'frobnicate'; .* help` lists its commands/],
    [['help', 'frobnicate'], /no command 'frobnicate'/],
    [['build', '--frobnicate'], /build: Unknown option '--frobnicate'; see orlop build --help/],
    [['build', 'extra'], /build: wrong number of operands; usage: orlop build/],
    [['build', '--format'], /build: .*--format/],
    [['build', '--url', 'https://a/b'], /build: --url applies only to Vagrant boxes; add --format vagrant/],
    [
      ['build', '--encrypt-state', '-f', 'iso'],
      /has no STATE; install with .sudo orlop-install -d DISK --encrypt tpm2/,
    ],
    [
      ['build', '--format', 'vagrant', '--url', 'there'],
      /build: --url must be .* URL, not 'there'; for example/,
    ],
    [['inspect'], /inspect: wrong number of operands; usage: orlop inspect IMAGE/],
    [['diff', 'one'], /diff: wrong number of operands/],
    [['--', 'biuld'], /no command 'biuld'; did you mean 'build'\?$/],
    [['destroy', '../one'], /destroy: invalid machine name '..\/one'/],
    [['network', 'slow', 'a', 'b', '--drop', '2'], /--drop must be a number from 0 to 1/],
    [['reload', '--memory', 'much'], /--memory must be a whole number/],
  ]
  for (const [words, pattern] of cases)
    await t.test(words.join(' '), async t => saysOneLine(t, await orlop(...words), pattern, 2))
})

t.test('right words for things that are not there get one line and status 1', async t => {
  const folder = t.testdir({ 'no.raw': 'this is not a disk image', 'empty.raw': '' })
  const cases: [words: string[], pattern: RegExp][] = [
    [['inspect', '/nonexistent.raw'], /\/nonexistent\.raw: no such file/],
    [['inspect', `${folder}/no.raw`], /no\.raw/],
    [['verify', `${folder}/empty.raw`], /empty\.raw/],
    [['diff', `${folder}/no.raw`, `${folder}/no.raw`], /no\.raw/],
  ]
  for (const [words, pattern] of cases) {
    await t.test(words.join(' '), async t => {
      const said = await orlop(...words, '--quiet')
      saysOneLine(t, said, pattern)
    })
  }
})
