import t from 'tap'
import type { FlagSpec } from './flags.ts'
import { parseGnuFlags } from './gnu-flags.ts'

const SPECS: FlagSpec[] = [
  { names: ['listen', 'l'], type: 'bool', usage: '' },
  { names: ['write-out', 'w'], type: 'string', usage: '' },
  { names: ['endpoints'], type: 'string', usage: '' },
  { names: ['limit'], type: 'int', usage: '' },
]
const parse = (line: string) => parseGnuFlags(SPECS, line.split(' '), ['endpoints'])

t.test('flags stand anywhere before --', t => {
  for (const flags of [
    '-lw json',
    '-lwjson',
    '-l=true -w=json',
    '--listen --write-out json',
    '-l --write-out=json',
  ]) {
    const line = parse(`a ${flags} - -- -l`)
    t.strictSame(
      [line.flags.on('listen'), line.flags.text('write-out'), line.words, line.dashAt],
      [true, 'json', ['a', '-', '-l'], 2],
    )
  }
  const { flags } = parse('--endpoints a --endpoints=b,c --limit -1')
  t.strictSame([flags.text('endpoints'), flags.number('limit'), flags.overridden()], ['a,b,c', -1, []])
  t.end()
})

t.test('mistakes', t => {
  t.throws(() => parse('--l'), { message: 'unknown flag: --l' })
  t.throws(() => parse('-listen'), { message: "unknown shorthand flag: 'i' in -isten" })
  t.throws(() => parse('--=x'), { message: 'bad flag syntax: --=x' })
  t.throws(() => parse('-l=x'), /invalid argument "x" for "-l, --listen" flag/)
  t.throws(() => parse('--limit 99999999999999999999'), /value out of range/)
  t.end()
})
