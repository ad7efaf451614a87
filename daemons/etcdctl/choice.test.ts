import t from 'tap'
import { chooseApi, IN_BOTH, ONLY_V3, spellOut } from './choice.ts'
import type { Topic } from './command.ts'
import { GLOBAL_FLAGS } from './etcdctl-flags.ts'
import { VERSION_FLAG } from './help.ts'
import { COMMANDS } from './host/program.ts'
import { ETCDCTL } from './v3/host/program.ts'

const LINES = {
  v2: [
    ...['set a b', 'ls', 'import', 'nonsense', 'member nonsense', '--version', 'help set', '--no-sync'],
    ...['--help nonsense', 'member --help nonsense', 'member -- nonsense'],
    ...[
      'get',
      'get --quorum a',
      'get a -q',
      '-o json get a',
      '-u root get a',
      '-endpoints x get a',
      '-C x get a',
    ],
    ...['watch -f a', 'watch --after-index=3 a', 'member add n url', 'member update id url', '-nope get a'],
    ...['user grant u --roles r', 'user remove u', '--ca-file f member list', '--timeout 1s auth enable'],
  ],
  v3: [
    ...[
      'put a b',
      'version',
      'help put',
      'lease',
      '--endpoints x --debug put a b',
      '--endpoints set put a b',
    ],
    ...[
      'get a --prefix',
      'get a b',
      '-w json get a',
      '-wjson get a',
      '--cacert=f get a',
      'get a --endpoints x',
    ],
    ...['watch a -- ls', 'watch --rev 1 a', 'watch -i', 'member add n --peer-urls=u', 'member list -w table'],
    ...[
      'member promote id',
      'user delete u',
      'user add u --no-password',
      'auth status',
      '--user u role list',
    ],
  ],
  either: ['member list', 'member remove id', 'user add u:p', 'role get r', '--endpoints=x auth enable'],
  get: ['get a', 'get -- -a', '--endpoints x --debug get a', 'get help'],
  watch: ['watch a'],
  help: ['', '--help', '-h', 'help', 'help get', 'get -h', 'member', 'member help add', 'user add --help'],
}

t.test('the words decide', t => {
  for (const [api, lines] of Object.entries(LINES))
    for (const line of lines)
      t.equal(
        chooseApi(line.split(' ').filter(Boolean), COMMANDS, [...GLOBAL_FLAGS, VERSION_FLAG]).api,
        api,
        line,
      )
  t.end()
})

t.test('the beginning of a command of v3 is spelled out, unless v2 has a claim to it', async t => {
  const spell = line => spellOut(line.split(' '), COMMANDS, GLOBAL_FLAGS).join(' ')
  t.equal(spell('--endpoints g compact 5'), '--endpoints g compaction 5')
  t.equal(spell('help mem l'), 'help member list')
  t.equal(spell('user del l'), 'user delete l')
  t.equal(spell('g g'), 'get g')
  for (const line of ['role grant a', 'user rev a b', 's a b', 'mk a b', 'cluster', 'comp 5', 'member  x'])
    t.equal(spell(line), line)
})

t.test('the lists of commands are those of the two APIs', t => {
  const namesOf = (topics: readonly Topic[]): string[] =>
    topics.flatMap(({ name, commands = [] }) => [name, ...commands.map(below => `${name} ${below.name}`)])
  const [v2, v3] = [namesOf(COMMANDS), namesOf(ETCDCTL.commands)]
  t.strictSame(IN_BOTH.toSorted(), v3.filter(name => v2.includes(name)).sort())
  const isTop = (name: string) => !name.includes(' ') || v2.includes(name.split(' ')[0]!)
  t.strictSame(ONLY_V3.toSorted(), v3.filter(name => !v2.includes(name) && isTop(name)).sort())
  t.end()
})
