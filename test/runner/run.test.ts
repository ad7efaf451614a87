// The runner as a command, in a small repository whose tests pass, skip, fail or hang.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'

const ROOT = join(import.meta.dirname, '../..')
const root = mkdtempSync(join(tmpdir(), 'orlop-runner-'))
t.setTimeout(0)
t.teardown(() => rmSync(root, { recursive: true }))

for (const path of ['.gitignore', 'package.json', 'test/run.ts', 'test/runner'])
  cpSync(join(ROOT, path), join(root, path), { recursive: true, filter: name => !name.endsWith('.test.ts') })
for (const path of ['node_modules', 'build/cache', 'build/deb/host/fallback.ts', 'daemons/lib', 'test/lib']) {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  symlinkSync(join(ROOT, path), join(root, path))
}
mkdirSync(join(root, 'test/etcd'))
const pathOf = name => `test/etcd/${name}.test.ts`
const inCi = Object.fromEntries(['a', 'b', 'hang'].map(name => [pathOf(name), 1]))
writeFileSync(join(root, 'test/runner/table-ci.ts'), `export const CI_SECONDS = ${JSON.stringify(inCi)}`)
const record = () => readFileSync(join(root, 'test/proofs.json'), 'utf8')
const AUTHOR = ['-c', 'user.name=x', '-c', 'user.email=x@example.org', '-c', 'commit.gpgsign=false']
const git = (...words) =>
  spawnSync('git', [...AUTHOR, ...words], { cwd: root, encoding: 'utf8' }).stdout.trim()
git('init', '-q')

function commit(tests) {
  for (const [name, text] of Object.entries(tests))
    writeFileSync(join(root, pathOf(name)), `import t from 'tap'\n${text}\n`)
  git('add', '.')
  git('commit', '-qm', 'Test')
  return git('rev-parse', '--short=8', 'HEAD')
}

function run(line, env = {}) {
  const { PATH, NODE_COMPILE_CACHE } = process.env
  return spawnSync(process.execPath, ['test/run.ts', ...line.split(' ')], {
    cwd: root,
    encoding: 'utf8',
    env: { PATH, NODE_COMPILE_CACHE, ORLOP_TEST_PACE: '1', ...env },
  })
}

t.test('a pass and a skip are recorded, and a file without a pass is named but fails nothing', async t => {
  const first = commit({ a: 't.pass()', b: "t.plan(0, 'needs ruby')" })
  const { status, stdout } = run('ci')
  t.equal(status, 0)
  t.match(stdout, `no pass: ${pathOf('b')} (skipped: the whole file: needs ruby)`)
  t.match(stdout, /\n1 passed, 0 failed\n$/)
  t.equal(
    record().replaceAll(/"at":"[\d-]+T\d\d:\d\dZ","seconds":\d+/g, '…'),
    `{
  "${pathOf('a')}": {"passed":{"commit":"${first}",…,"pace":1}},
  "${pathOf('b')}": {"skipped":{"commit":"${first}",…,"pace":1,"reasons":["the whole file: needs ruby"]}}
}
`,
  )
})

t.test('the log has the lines of a file while it runs', async t => {
  const log = `out/test-logs/${pathOf('a')}.log`
  const hasBoth = `process.getBuiltinModule('fs').readFileSync('${log}', 'utf8').match(/ # (out|err)$/gm)?.length === 2`
  const wait = `while (!(${hasBoth})) await new Promise(done => setTimeout(done, 10))`
  commit({ a: `t.comment('out'); console.error('# err'); t.pass(); ${wait}` })
  t.equal(run('etcd/a').status, 0)
  t.match(readFileSync(join(root, log), 'utf8'), /^\d\d:\d\d:\d\d ok 1/m)
})

t.test('the oldest comes first', async t => {
  commit({ c: 't.pass()' })
  t.equal(run('full --oldest --list').stdout.split('\n')[0], pathOf('c'))
})

t.test('a filter, a changed checkout and a failure leave the record as it is', async t => {
  const before = record()
  commit({ a: 't.fail()', d: "t.pass(); process.getBuiltinModule('fs').writeFileSync('new', '')" })
  t.equal(run('etcd/a').status, 1)
  t.match(run('etcd/c', { TAP_GREP: '/x/' }).stdout, 'Not recorded in test/proofs.json: TAP_GREP is set')
  t.match(run('etcd/d').stdout, 'the checkout changed during the run')
  t.match(run('etcd/c').stdout, 'the checkout is not a clean clone')
  t.equal(record(), before)
})

t.test('a hang fails, also when it outlasts the minutes of the run', async t => {
  commit({ hang: "process.removeAllListeners('SIGTERM'); t.pass(); for (;;);" })
  const { status, stdout } = run('ci etcd/hang --minutes 0.02', { ORLOP_TEST_PACE: '0.01' })
  t.equal(status, 1)
  t.match(stdout, /FAIL test\/etcd\/hang.*did not end within 2 s.*\n\d+ passed, [1-9] failed\n$/s)
  t.notMatch(record(), 'hang')
})

t.test('a damaged record stops the run, and is not replaced', async t => {
  writeFileSync(join(root, 'test/proofs.json'), '<<<<<<<')
  t.match(run('etcd/c'), {
    status: 2,
    stderr: /^npm test: test\/proofs\.json is not valid JSON; restore .*\n$/,
  })
  t.equal(record(), '<<<<<<<')
})
