import { execFileSync } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { findCommit } from './version.ts'

t.test('the commit of a checkout, an archive and a package', async t => {
  const cli = {
    'commit.txt': '$Format:%H$\n',
    '.gitattributes': await readFile(join(import.meta.dirname, '../.gitattributes'), 'utf8'),
  }
  const root = t.testdir({ build: { cli }, archive: {}, package: { dist: {} } })
  t.equal(findCommit(root), undefined, 'not that of a repository further up')
  const shell = (line: string) => execFileSync('sh', ['-ec', line], { cwd: root, encoding: 'utf8' }).trim()
  const commit = shell(`git init -q; git add build
    git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm first
    git archive HEAD | tar -x -C archive; git rev-parse HEAD`)
  t.equal(findCommit(root), commit)
  t.equal(findCommit(join(root, 'archive')), commit)
  await writeFile(join(root, 'package/dist/commit.txt'), `${commit}\n`)
  t.equal(findCommit(join(root, 'package')), commit)
  await writeFile(join(root, 'build/cli/commit.txt'), 'changed')
  t.equal(findCommit(root), `${commit}-modified`)

  shell('git worktree add -q tree; git pack-refs --all')
  await mkdir(join(root, 'empty'))
  const path = process.env.PATH
  process.env.PATH = join(root, 'empty')
  const found = [findCommit(root), findCommit(join(root, 'tree'))]
  process.env.PATH = path
  t.strictSame(found, [commit, commit], 'on a host without git')
})
