import t from 'tap'
import { asksForHelp, flagsKeptByNpm, parseCommandLine, UsageError } from './command.ts'
import { COMMANDS } from './host/commands.ts'

const find = (name: string | undefined) => COMMANDS.find(command => command.name === name)!

function parse(line: string) {
  const [name, ...words] = line.split(' ')
  return parseCommandLine(find(name), words)
}

function refusal(line: string): string {
  try {
    parse(line)
    return 'accepted'
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    return `${error.message}; ${error.hint}`
  }
}

t.test('lists add up, and the same value may be repeated', async t => {
  t.equal(parse('build --format qcow2 -f vmdk,iso --format=qcow2').text('format'), 'qcow2,vmdk,iso')
  t.equal(parse('build').text('format'), 'raw')
  t.equal(parse('channel --revoke 1.0.0 --revoke 1.1.0').text('revoke'), '1.0.0,1.1.0')
  t.equal(parse('keys sign --with /a --with /b').text('with'), '/a,/b')
  t.strictSame(parse('release --extension a --extension b').all('extension'), ['a', 'b'])
  t.equal(parse('up --instances 1 --instances=1').text('instances'), '1')
  t.equal(parse('build --quick --quick').set('quick'), true)
  t.equal(parse('release --notes=').text('notes'), '')
})

t.test('no flag of any command loses one of two values', async t => {
  for (const command of COMMANDS)
    for (const [name, flag] of Object.entries(command.flags)) {
      if (flag.type === 'boolean' || flag.multiple || flag.isList) continue
      const operands = Array(command.operands.min).fill(command.actions?.[0] ?? 'x')
      const line = [command.name, ...operands, `--${name}=1`, `--${name}=2`].join(' ')
      t.match(refusal(line), `--${name} is given twice, as '1' and '2'`, line)
    }
})

t.test('mistakes are named, with the word that was probably meant', async t => {
  const cases = {
    'build --quik': "Unknown option '--quik'; did you mean '--quick'?",
    'build -both-slots': "Unknown option '-both-slots'; did you mean '--both-slots'?",
    'build --constructor': "Unknown option '--constructor'; see orlop build --help",
    'build --format qcow': "not 'qcow'; did you mean 'qcow2'?",
    'build --format bogus --format raw': "not 'bogus'",
    'build --format raw,': '--format has an empty value',
    'build --variant=': '--variant has an empty value',
    'build --variant --quick': "--variant needs a value; if '--quick' is the value, write --variant=--quick",
    'build --quick=no': '--quick takes no value',
    'build --quick -- now': 'wrong number of operands',
    'release --version 1.5': '--version must be a version like 1.5.0',
    'channel --add 1.0.0,next': "not 'next'",
    'up --firmware efi': "did you mean 'uefi'?",
    'up ': 'an operand is empty',
    'keys rotat': "unknown action 'rotat'; did you mean 'rotate'?",
    'cache prune --max 5': '--max must be a size such as 5G',
  }
  for (const [line, expected] of Object.entries(cases)) t.match(refusal(line), expected, line)
})

t.test('words after -- are never ignored', async t => {
  t.strictSame(parse('destroy -- core-01').operands, ['core-01'])
  t.strictSame(parse('validate a -- -b').operands, ['a', '-b'])
  t.equal(parse('up -- --instances 1').text('instances'), '1', 'as pnpm passes them')
  t.strictSame(parse('ssh -- ls --help').rest, ['ls', '--help'])
  t.equal(asksForHelp(find('ssh'), ['--', 'ls', '--help']), false)
  t.equal(asksForHelp(find('up'), ['--', '--help']), true)
})

t.test('a flag without effect gets a warning', async t => {
  t.strictSame(parse('network heal --delay 5').warnings, ['network heal: --delay is ignored; it is for slow'])
  t.strictSame(parse('network --json').warnings, [])
  const kept = { npm_lifecycle_event: 'build', npm_config_both_slots: 'true' }
  t.match(flagsKeptByNpm(find('build'), kept).join(), /^npm took --both-slots for itself/)
  t.strictSame(flagsKeptByNpm(find('build'), { ...kept, npm_lifecycle_event: 'test' }), [])
})
