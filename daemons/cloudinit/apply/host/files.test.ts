import { readFileSync, rmSync } from 'node:fs'
import t from 'tap'
import { applyFile, applyLink } from './files.ts'

t.test('what the image has in /etc needs no overwrite, and what was changed there does', async t => {
  const root = t.testdir({
    etc: {
      docker: { 'daemon.json': 'image', 'edited.json': 'mine' },
      localtime: t.fixture('symlink', 'UTC'),
      'resolv.conf': t.fixture('symlink', '../var/data'),
      alias: t.fixture('symlink', 'docker'),
      out: t.fixture('symlink', '../var'),
      issue: 'image',
      passwd: 'image',
    },
    var: { data: 'mine' },
    state: { 'etc.upper': { docker: { 'edited.json': 'mine' } } },
  })
  const content = { kind: 'inline', bytes: Buffer.from('new') }
  const write = path => applyFile({ path, content, append: [], overwrite: false }, undefined, { root })
  const link = path => applyLink({ path, target: 'Berlin', overwrite: false }, undefined, { root })
  t.equal(await write('/etc/docker/daemon.json'), true)
  t.equal(await write('/etc/resolv.conf'), true)
  t.equal(await link('/etc/localtime'), true)
  for (const path of ['/etc/docker/edited.json', '/etc/alias/edited.json', '/etc/out/data', '/var/data']) {
    await t.rejects(write(path), /overwrite is not set/, path)
    await t.rejects(link(path), /overwrite is not set/, path)
    t.equal(readFileSync(root + path, 'utf8'), 'mine')
  }
  await t.rejects(write('/etc/passwd'), /overwrite is not set/)
  rmSync(`${root}/state`, { recursive: true })
  await t.rejects(write('/etc/issue'), /overwrite is not set/, 'without the overlay nothing is known')
})
