import t from 'tap'
import { readStart } from './read.ts'
import { readYaml } from './yaml.ts'

/** The notices about ignored and repeated settings, or the error. */
async function told(args: string[], env: Record<string, string>, text?: string): Promise<string[]> {
  const file = text === undefined ? undefined : { path: 'f', value: await readYaml(text, 'f') }
  const start = readStart(args, env, file, 'node')
  if (start.kind === 'end') return [start.err]
  return start.notices.map(notice => notice.text).filter(line => /^(f: |ignored|--)/.test(line))
}

t.test('a flag, variable or key without effect is named', async t => {
  t.strictSame(await told(['--name=a', '--name=b', '--debug', '--debug'], { ETCD_CORS: '' }), [
    '--name is given more than once; the last value is used',
    'ignored empty environment variable ETCD_CORS',
  ])
  const text = 'name: a\nName: b\ncors:\npeer-transport-security:\n  key-file: ~\n'
  t.strictSame(await told(['--config-file=f', '--debug'], { ETCD_DATA_DIR: '/d' }, text), [
    'f: ignored keys without a value: cors, peer-transport-security.key-file',
    'f: --name is given more than once; the last value is used',
    'ignored because a configuration file is given: --debug, ETCD_DATA_DIR',
  ])
  t.match(
    (await told([], {}, 'data_dir: /d')).join(),
    'data_dir: there is no such flag (did you mean data-dir?)',
  )
})

t.test('aliases and size are checked like those of any YAML', async t => {
  t.strictSame(await readYaml('name: &n a\ndata-dir: *n\n', 'f'), { name: 'a', 'data-dir': 'a' })
  const cases: [text: string, message: string][] = [
    ['cors: *all', 'f: line 1: the alias *all has no anchor &all before it'],
    ['name: a\nname: b', 'f: line 2: "name" is already set in line 1'],
    [`cors: [${'a,'.repeat(30_000)}]`, 'f: line 1: the document is too large'],
  ]
  for (const [text, message] of cases) await t.rejects(readYaml(text, 'f'), { name: 'UserError', message })
})
