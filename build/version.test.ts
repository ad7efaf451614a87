import { readFile } from 'node:fs/promises'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { groupPrograms, loaderSource } from './bundle/loader.ts'
import { readInputs } from './host/inputs.ts'
import { root } from './place.ts'
import { osRelease } from './rootfs/host/texts.ts'
import { defaultImageVersion, ORLOP_VERSION, readOrlopVersion } from './version.ts'

const ORLOP = { version: ORLOP_VERSION, commit: `${'ab'.repeat(20)}-modified`, commitDate: 1_799_000_000 }
const SYSTEM = osRelease({ name: 'Orlop', id: 'orlop', version: '3.0.0', hostname: 'a' }, 'build', ORLOP)

t.test("Orlop's version is that of its package, and not that of an image", async t => {
  for (const file of ['package.json', 'package-lock.json'])
    t.equal(JSON.parse(await readFile(`${root}/${file}`, 'utf8')).version, ORLOP_VERSION, file)
  t.equal((await readInputs(root)).recipe.version, '0.1.0')
  t.equal(defaultImageVersion('3.0.0'), '3.0.0', 'unless the user has written it there')
})

t.test('os-release has both versions', async t => {
  t.match(SYSTEM, /^VERSION_ID=3\.0\.0$/m)
  t.strictSame(readOrlopVersion(SYSTEM), { ...ORLOP, commit: 'abababababab-modified' })
  t.equal(readOrlopVersion('VERSION_ID=0.1.0\n'), undefined)
})

t.test('our programs print the version, and leave the flag to one that imitates another', async t => {
  const loader = loaderSource(groupPrograms(new Map(['meshctl', 'etcd'].map(name => [name, name]))))
  const run = (argv0, ...words) => {
    let said = ''
    const modules = {
      'node:path': { basename: path => path },
      'node:fs': { readFileSync: () => SYSTEM },
      'node:sea': { getRawAsset: () => '' },
      'node:vm': { compileFunction: () => () => (said += 'the program') },
    }
    const process = { argv0, argv: ['', '', ...words], stdout: { write: text => (said += text) } }
    const commonjs = { exports: {}, module: {}, __filename: '', __dirname: '' }
    runInNewContext(loader, { require: name => modules[name], process, Buffer, ...commonjs })
    return said
  }
  const line = `meshctl of Orlop ${ORLOP_VERSION} (commit abababababab, modified)\n`
  t.strictSame([run('meshctl', '--version'), run('orlop', 'meshctl', '-version')], [line, line])
  t.strictSame(
    [run('etcd', '--version'), run('meshctl', '--version', '1.0.0')],
    ['the program', 'the program'],
  )
})
