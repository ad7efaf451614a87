import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { etcFolder } from '../settings.ts'
import { unlinkEtc } from './activate.ts'
import { folderOf } from './layers.ts'

t.test(
  "a removed extension takes its links in /etc along, and none of the administrator's files",
  async t => {
    const extension = { name: 'tools', verity: { rootHash: '0'.repeat(64) } }
    const symlink = (name, file) => t.fixture('symlink', join('/', etcFolder(name), file))
    const etc = { own: symlink('tools', 'own'), edited: 'by hand', other: symlink('other', 'other') }
    const root = t.testdir({ etc })
    const folder = join(root, folderOf(extension), etcFolder('tools'))
    mkdirSync(folder, { recursive: true })
    for (const name of [...Object.keys(etc), 'deleted']) writeFileSync(join(folder, name), '')
    await unlinkEtc([extension], root)
    t.strictSame(readdirSync(join(root, 'etc')).sort(), ['edited', 'other'])
  },
)
