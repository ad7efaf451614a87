import { execFileSync } from 'node:child_process'
import { chmod, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { loadConf, saveConf } from './host/file.ts'
import { requirementOf } from './keys.ts'
import { editLines, lineOf } from './lines.ts'
import { decodeConf, readConf } from './read.ts'

function read(content) {
  const { entries, warnings } = readConf([decodeConf(Buffer.from(content), 'f')])
  return { values: Object.fromEntries([...entries].map(([key, { value }]) => [key, value])), warnings }
}

const byShell = text =>
  execFileSync('sh', ['-c', `${text}\nprintf %s "$MACHINE_ALIAS"`], { encoding: 'utf8' })

t.test('values are read as a shell reads them', async t => {
  const sources = ['a # note', '"a # b" # note', 'a#b', '#a', '"p\\$a"', "'p\\$a'", '"a\\b\\\\"', 'a\\ \\#b']
  for (const source of [...sources, "'it'\\''s'", '"a\n b"', 'a\\\nb', '"a\\\nb"', 'a\\\\']) {
    const text = `export MACHINE_ALIAS=${source}`
    t.strictSame(read(text), { values: { MACHINE_ALIAS: byShell(text) }, warnings: [] }, source)
  }
})

t.test('a written value is read back unchanged', async t => {
  for (const value of ['p$a s#s', 'it\'s "x" $HOME `id` \\', ' a ', '#', '~', 'ä;b', '\\n', '"']) {
    const text = lineOf('MACHINE_ALIAS', value)
    t.strictSame(read(text), { values: { MACHINE_ALIAS: value }, warnings: [] }, text)
    t.equal(byShell(text), value)
  }
})

t.test('a sloppy line is taken or ignored, and named', async t => {
  for (const [text, values, warning] of [
    ['SERVER = disabled', { SERVER: 'disabled' }, 'line 1: taken as SERVER; write SERVER=VALUE'],
    ['download-max=5M', { DOWNLOAD_MAX: '5M' }, 'taken as DOWNLOAD_MAX'],
    ['server = nowhere', {}, 'ignored: SERVER must be'],
    ['\nTARGT=1.4.', {}, 'line 2: ignored: unknown key TARGT; did you mean TARGET?'],
    ['GROUP: beta', {}, 'ignored: expected KEY=VALUE'],
    ['GROUP=a\nGROUP=b', { GROUP: 'b' }, 'line 2: GROUP is repeated, and replaces line 1'],
    ['TARGET= # none', { TARGET: '' }, 'TARGET is empty'],
    ['TARGET=1.4', { TARGET: '1.4' }, 'did you mean "1.4."?'],
    ['REBOOT_STRATEGY=never', { REBOOT_STRATEGY: 'never' }, 'must be reboot, etcd-lock or off'],
    ['DOWNLOAD_USER=CORP\\alice', { DOWNLOAD_USER: 'CORP\\alice' }, 'backslash, which is kept'],
    ['DOWNLOAD_USER="a"b"', { DOWNLOAD_USER: 'a"b' }, 'do not enclose'],
    ['MACHINE_ALIAS="a\nGROUP="b"', { MACHINE_ALIAS: '"a', GROUP: 'b' }, 'open quote'],
    ['MACHINE_ALIAS=$HOSTNAME', { MACHINE_ALIAS: '$HOSTNAME' }, 'not expanded'],
    ['MACHINE_ALIAS=rack #3', { MACHINE_ALIAS: 'rack' }, 'ends before the #'],
    ['DOWNLOAD_PASSWORD=x', { DOWNLOAD_PASSWORD: 'x' }, 'needs DOWNLOAD_USER'],
    [Buffer.from('# M\xfcller\nGROUP=a', 'latin1'), { GROUP: 'a' }, 'save it as UTF-8'],
  ]) {
    const found = read(text)
    t.strictSame(found.values, values, String(text))
    t.equal(found.warnings.length, 1)
    t.match(found.warnings[0], warning)
  }
  t.notMatch(read('DOWNLOAD_PASSWORD="hunter2\nhunter2 x').warnings.join(), 'hunter2')
  t.strictSame(read('?\n'.repeat(1000)).warnings.slice(20), ['and 980 more warnings'])
})

t.test('encodings and line ends', async t => {
  const text = '\ufeffGROUP=beta\r\nTARGET=1.4.\r\n'
  for (const content of [text, Buffer.from(text, 'utf16le'), text.replaceAll('\n', '')])
    t.strictSame(read(content), { values: { GROUP: 'beta', TARGET: '1.4.' }, warnings: [] })
})

t.test('a target must be able to match a version', async t => {
  for (const target of ['1.', '1.4.', '1.4.2', '1.4.2-beta.', '1.4.2-beta.1'])
    t.equal(requirementOf('TARGET', target), undefined, target)
  for (const [target, hint] of [
    ['v1.4.2', '"1.4.2"'],
    ['1.4.x', '"1.4."'],
    ['1.4.2.', '"1.4.2"'],
    ['latest', 'as 1.4.2'],
  ])
    t.match(requirementOf('TARGET', target), hint)
})

t.test('an edit replaces every spelling of a key', async t => {
  const values = ['MIRROR', 'GROUP', 'TARGET'].map(name => ({ name, value: 'x' }))
  const edited = editLines('# note\nMIRROR="a\n b"\nGROUP=a\nOTHER=1\ngroup = b', values)
  t.equal(edited, '# note\nMIRROR=x\nGROUP=x\nOTHER=1\nTARGET=x\n')
})

t.test('a file with a password is closed to other users, and stays so', async t => {
  const path = join(t.testdir(), 'update.conf')
  const mode = async () => (await stat(path)).mode & 0o777
  await writeFile(path, Buffer.from('\ufeffGROUP=beta\r\n', 'utf16le'))
  const password = [{ name: 'DOWNLOAD_PASSWORD', value: 'p$a s#s' }]
  t.equal(await saveConf(path, password), true)
  t.equal(await readFile(path, 'utf8'), "GROUP=beta\nDOWNLOAD_PASSWORD='p$a s#s'\n")
  t.equal(await saveConf(path, password), false)
  await saveConf(path, [{ name: 'GROUP', value: 'alpha' }])
  t.equal(await mode(), 0o600)
  t.strictSame((await loadConf(path)).warnings, [])
  await chmod(path, 0o644)
  t.match((await loadConf(path)).warnings[0], /every user can read/)
  t.equal(await saveConf(path, password), true)
  t.equal(await mode(), 0o600)
})

t.test("the update server's secret closes the file, and its plain address does not", async t => {
  const path = join(t.testdir(), 'update.conf')
  await saveConf(path, [{ name: 'SERVER', value: 'https://a.example/v1/update/' }])
  t.equal((await stat(path)).mode & 0o777, 0o644)
  await saveConf(path, [{ name: 'SERVER', value: 'https://a.example/v1/update/s3cret' }])
  t.equal((await stat(path)).mode & 0o777, 0o600)
})

t.test('a password in MIRROR is a secret too', async t => {
  const path = join(t.testdir(), 'update.conf')
  await saveConf(path, [{ name: 'MIRROR', value: 'https://a.example,https://joe:s3cret@b.example' }])
  t.equal((await stat(path)).mode & 0o777, 0o600)
  const { warnings } = readConf([{ path, text: 'MIRROR=htps://joe:s3cret@b.example/?sig=s3cret\n' }])
  t.match(warnings, { length: 1, 0: /not 'htps:\/\/b\.example\/'/ })
})
