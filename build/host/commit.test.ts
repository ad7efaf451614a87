import { execFileSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { root as repository } from '../place.ts'
import { commitLines, orlopOfImage, ownOrlop } from './commit.ts'

t.test('an image names the last commit that can have changed it, also from a package', async t => {
  const cli = {}
  for (const name of ['commit.txt', '.gitattributes'])
    cli[name] = await readFile(join(repository, 'build/cli', name), 'utf8')
  const root = t.testdir({ build: { cli }, docs: {}, test: {}, archive: {}, package: { dist: {} } })
  const shell = line => execFileSync('sh', ['-ec', line], { cwd: root, encoding: 'utf8' }).trim()
  const commit = (commitDate, files) => ({
    commit: shell(`for file in ${files}; do echo ${commitDate} >> $file; done; git add build docs test
      GIT_COMMITTER_DATE='@${commitDate} +0000' git -c user.name=test -c user.email=test@example.com \
        -c commit.gpgsign=false commit -qm change; git rev-parse HEAD`),
    commitDate,
  })
  const both = place =>
    [ownOrlop, orlopOfImage].map(of => of(join(root, place))).map(({ version, ...rest }) => rest)
  shell('git init -q')
  const code = commit(1_700_000_001, 'build/a.ts')
  shell('git archive HEAD | tar -x -C archive')
  t.strictSame(both('archive'), [code, code])

  const pages = commit(1_700_000_002, 'docs/a.md test/lib.ts build/a.test.ts build/README.md')
  t.strictSame(both(''), [pages, code])
  await writeFile(join(root, 'package/dist/commit.txt'), commitLines(root))
  t.strictSame(both('package'), [pages, code])

  const modified = one => ({ ...one, commit: `${one.commit}-modified` })
  shell('echo >> docs/a.md')
  t.strictSame(both(''), [modified(pages), code])
  shell('echo >> build/a.ts')
  t.strictSame(both(''), [modified(pages), modified(code)])
  t.strictSame(both('docs'), [{ commitDate: 0 }, { commitDate: 0 }], 'a copy without a record')
})
