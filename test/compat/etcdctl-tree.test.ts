// Goes through the help of the original's etcdctl and etcdutl 3.5. Each command and flag is ours too, or docs/etcdctl.md
// lists it as a difference.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { HELP_FLAG } from '../../daemons/etcdctl/help.ts'
import { ETCDCTL } from '../../daemons/etcdctl/v3/host/program.ts'
import { run } from '../../daemons/etcdctl/v3/host/run.ts'
import { ETCDUTL } from '../../daemons/etcdctl/v3/host/utility.ts'
import { findCommand } from '../../daemons/etcdctl/v3/tree.ts'
import { parseGnuFlags } from '../../daemons/lib/cli/gnu-flags.ts'
import { patience } from '../lib/pace.ts'
import { ownClient, programClient, runLine } from './lib/client.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { startServer } from './lib/server.ts'

t.setTimeout(patience(120_000))

const originals = await findOriginalsV3()
const ROOT = join(import.meta.dirname, '../..')
const DIFFERENCES = readFileSync(join(ROOT, 'docs/etcdctl.md'), 'utf8').split(
  '## Differences from the original',
)[1]!

interface Page {
  path: string[]
  /** The names of the commands on the next level. */
  below: string[]
  flags: { word: string; isBool: boolean }[]
}

/** Reads the help of a command and of all below it. The two programs lay it out differently. */
function pagesOf(file: string, path: string[] = []): Page[] {
  const help = execFileSync(file, [...path, '--help'], { encoding: 'utf8', env: {} })
  const list = /^(?:COMMANDS|Available Commands):\n((?:.+\n)+)/m.exec(help)?.[1] ?? ''
  const below = [...new Set(list.match(/(?<=^\s+)[a-z][\w-]*/gm))]
  const flags = [...help.matchAll(/^ {2}(?:(-\w), | {4})(--[\w-]+)(=| \w)?/gm)].flatMap(
    ([, letter, name, value]) =>
      [name!, ...(letter ? [letter] : [])].map(word => ({ word, isBool: value === undefined })),
  )
  const others = below.filter(name => name !== 'help').flatMap(name => pagesOf(file, [...path, name]))
  return [{ path, below, flags }, ...others]
}

function beginningsOf(name: string): string[] {
  return [...name].map((_, at) => name.slice(0, at + 1))
}

for (const [program, commandsMin] of [
  [ETCDCTL, 60],
  [ETCDUTL, 10],
] as const) {
  const pages = pagesOf(originals[program.name])
  const find = (words: string[]) => findCommand(program.commands, program.globals, words)
  const ours = pages.filter(
    ({ path }) =>
      find(path)
        .path.map(({ name }) => name)
        .join() === path.join(),
  )

  t.test(`${program.name} has each command, or the manual lists it`, async t => {
    t.ok(pages.length >= commandsMin, `${pages.length} pages of help`)
    const missing = pages
      .filter(page => !ours.includes(page))
      .map(({ path }) => [program.name, ...path].join(' '))
    t.strictSame(
      missing.filter(line => !DIFFERENCES.includes(`| \`${line}\` |`)),
      [],
    )
  })

  t.test(`${program.name} takes each flag, with a value where the original has one`, async t => {
    for (const { path, flags } of ours) {
      // A group's flag is declared by each of its commands.
      const command = find(path).path.at(-1)
      const specs = [...((command?.commands?.[0] ?? command)?.flags ?? []), ...program.globals, HELP_FLAG]
      const isTaken = ({ word, isBool }) => {
        try {
          // 0 is a text, a number and a duration. Behind a boolean it is an operand.
          return parseGnuFlags(specs, [word, '0']).words.length === (isBool ? 1 : 0)
        } catch {
          return false
        }
      }
      t.ok(flags.length >= 4, 'the help was read')
      t.strictSame(
        flags.filter(flag => !isTaken(flag)),
        [],
        path.join(' '),
      )
    }
  })

  t.test(`${program.name} takes each beginning that is unambiguous in the original`, async t => {
    for (const { path, below } of ours.filter(({ below }) => below.length > 0))
      for (const name of below) {
        const isOnly = (word: string) =>
          word === name || below.filter(one => one.startsWith(word)).length === 1
        const whole = find([...path, name])
        if (whole.unknown !== undefined) continue
        for (const word of beginningsOf(name).filter(isOnly))
          t.strictSame(find([...path, word]), whole, [...path, word].join(' '))
      }
  })

  t.test(`in ${program.name} an unknown word is never a success`, async t => {
    for (const { path } of ours.filter(({ below }) => below.length > 0))
      for (const words of [
        ['nonsense'],
        [''],
        ['--', 'nonsense'],
        ['help', 'nonsense'],
        ['nonsense', '--help'],
      ]) {
        let said = ''
        const io = { env: {}, out: () => t.fail('prints the help'), err: text => (said += text) }
        t.equal(await run(program, [...path, ...words], io), 1, [...path, ...words].join(' '))
        t.match(said, /^Error: unknown command "/)
      }
  })
}

t.test('beginnings act as in the original', async t => {
  const lines = [
    ...[
      'put a 1',
      'p a 2',
      'compact 3',
      'g a --rev 2',
      'role add app',
      'role grant app read foo',
      'ro get app',
    ],
    ...['role rev app foo', 'role get app', 'user a ann:pw', 'user gr ann app', 'u get ann', 'al l', 'lea l'],
  ]
  const answers = []
  for (const client of [programClient(originals.etcdctl), ownClient]) {
    const server = await startServer(originals.server, ['--bcrypt-cost=4'])
    t.teardown(() => server.stop())
    const env = { ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: server.client }
    const said = []
    for (const line of lines) {
      const { status, out } = await runLine(client, line, env)
      said.push(`${line}: ${status} ${out}`)
    }
    answers.push(said)
    // The listed difference.
    for (const line of ['role g app', 'lease nonsense', 'help nonsense'])
      t.equal((await runLine(client, line, env)).status, client === ownClient ? 1 : 0, line)
  }
  t.strictSame(answers[1], answers[0])
  t.match(answers[1].join(''), /compacted revision 3\n.*ro get app: 0 Role app\nKV Read:\n\tfoo\n/s)
})

t.test('without ETCDCTL_API, compact is taken and the commands of v2 keep their meaning', async t => {
  const server = await startServer(originals.server, ['--enable-v2'])
  t.teardown(() => server.stop())
  const ask = (line: string) => runLine(ownClient, line, { ETCDCTL_ENDPOINTS: server.client })
  await ask('put a 1')
  t.strictSame(await ask('compact 2'), { out: 'compacted revision 2\n', err: '', status: 0 })
  await ask('role add app')
  t.equal((await ask('role grant app --path /foo --read')).status, 0)
  t.match((await ask('ro get app')).out, /^Role: app\nKV Read:\n\t\/foo\n/)
  for (const line of [
    'role grant app read foo',
    'comp 2',
    'lease nonsense',
    'member nonsense',
    'member -- nonsense',
  ])
    t.not((await ask(line)).status, 0, line)
  for (const line of ['help nonsense', '--help nonsense', 'help member nonsense', 'member --help nonsense'])
    t.equal((await ask(line)).status, 3, line)
  for (const line of ['cluster-health x', 'lease list x'])
    t.match(
      await ask(line),
      { status: 0, err: /^warning: .* takes no operands, and has ignored "x"\n$/ },
      line,
    )
})
