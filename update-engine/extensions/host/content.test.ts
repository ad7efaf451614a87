import { join } from 'node:path'
import t from 'tap'
import { clashOf } from './content.ts'

t.test('two extensions clash over a program, and not over the form of a licence', async t => {
  const extension = (program: string, copyright: string | ReturnType<typeof t.fixture>) => ({
    usr: { bin: { program }, share: { licenses: { lib: { copyright } } } },
  })
  const folder = t.testdir({
    one: extension('1', 'free'),
    linked: extension('1', t.fixture('symlink', '../other/copyright')),
    other: extension('2', 'free'),
  })
  t.equal(await clashOf(join(folder, 'one'), join(folder, 'linked')), undefined)
  t.equal(await clashOf(join(folder, 'one'), join(folder, 'other')), 'usr/bin/program')
})
