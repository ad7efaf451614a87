import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'

/** A busy host is slow to start processes. */
t.setTimeout(60_000)

const MODULE = new URL('install.mjs', import.meta.url).href
const {
  missing,
  explain,
}: {
  missing(root: string, tests: boolean): string[]
  explain(text: string): string
} = await import(MODULE)

const LOCK = {
  packages: {
    '': { name: 'checkout' },
    'node_modules/own': { resolved: 'own', link: true },
    'node_modules/run': { integrity: 'sha512-a' },
    'node_modules/try': { integrity: 'sha512-b', dev: true },
    'node_modules/mac': { integrity: 'sha512-c', os: ['darwin'] },
  },
}

/** A fake npm. It installs the requested packages once the test has read its process ID and opened the gate. */
const NPM = `#!${process.execPath}
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
const words = process.argv.slice(2)
appendFileSync('npm.log', words.slice(0, words.indexOf('--ignore-scripts')).join(' ') + '\\n')
writeFileSync('running', String(process.pid))
readFileSync('gate')
const { packages } = JSON.parse(readFileSync('package-lock.json'))
const chosen = Object.entries(packages).filter(([path, one]) =>
  path !== '' && !one.os && !(one.dev && words.includes('--omit=dev')))
for (const [path] of chosen) {
  mkdirSync(path, { recursive: true })
  writeFileSync(path + '/package.json', '{}')
}
writeFileSync('node_modules/.package-lock.json', JSON.stringify({ packages: Object.fromEntries(chosen) }))
`

/** A checkout that nothing is installed in, with that npm. */
async function makeCheckout(folder: string): Promise<string> {
  await mkdir(join(folder, 'bin'))
  await writeFile(join(folder, 'bin/npm'), NPM, { mode: 0o755 })
  await writeFile(join(folder, 'package-lock.json'), JSON.stringify(LOCK))
  spawnSync('mkfifo', ['running', 'gate'], { cwd: folder })
  return folder
}

/** Installs in a process of its own. */
function install(root: string, tests: boolean): ChildProcess & { said: string } {
  const script = `import(${JSON.stringify(MODULE)}).then(({ install }) => {
    process.exitCode = install(${JSON.stringify(root)}, ${tests}) === undefined ? 0 : 1
  })`
  const env = { ...process.env, PATH: `${join(root, 'bin')}:${process.env.PATH}` }
  const child = spawn(process.execPath, ['-e', script], { env, stdio: ['ignore', 'ignore', 'pipe'] })
  const process_ = Object.assign(child, { said: '' })
  child.stderr.on('data', chunk => {
    process_.said += chunk
  })
  return process_
}

async function says(process_: ReturnType<typeof install>, words: string): Promise<void> {
  while (!process_.said.includes(words)) await once(process_.stderr!, 'data')
}

async function ends(process_: ChildProcess): Promise<number | null> {
  return process_.exitCode ?? (await once(process_, 'exit'))[0]
}

t.test('installs once, however many begin, and adds the packages for tests when they are wanted', async t => {
  const root = await makeCheckout(t.testdir())
  t.strictSame(missing(root, false), ['node_modules/run'])
  const first = install(root, false)
  await readFile(join(root, 'running'))
  const second = install(root, false)
  await says(second, 'waiting for another process')
  await writeFile(join(root, 'gate'), '')
  t.strictSame([await ends(first), await ends(second)], [0, 0])
  t.strictSame(missing(root, false), [])
  t.strictSame(missing(root, true), ['node_modules/try'])

  const third = install(root, true)
  await readFile(join(root, 'running'))
  await writeFile(join(root, 'gate'), '')
  t.equal(await ends(third), 0)
  t.strictSame(missing(root, true), [])
  t.equal(await readFile(join(root, 'npm.log'), 'utf8'), 'ci --omit=dev\ninstall --no-save --include=dev\n')
})

t.test('what was killed holds nobody up, and is begun again', async t => {
  const root = await makeCheckout(t.testdir())
  const killed = install(root, false)
  const npm = Number(await readFile(join(root, 'running'), 'utf8'))
  killed.kill('SIGKILL')
  await ends(killed)
  const next = install(root, false)
  await says(next, 'waiting for another process')
  t.pass('an npm that still writes is waited for')
  process.kill(npm, 'SIGKILL')
  await readFile(join(root, 'running'))
  await writeFile(join(root, 'gate'), '')
  t.equal(await ends(next), 0)
  t.equal(await readFile(join(root, 'npm.log'), 'utf8'), 'ci --omit=dev\nci --omit=dev\n')

  const list = join(root, 'node_modules/.package-lock.json')
  await rm(join(root, 'node_modules/run'), { recursive: true })
  t.strictSame(missing(root, false), ['node_modules/run'], 'a package that somebody removed')
  const repair = install(root, false)
  await readFile(join(root, 'running'))
  t.notOk(existsSync(list), 'what npm is about to remove is named by no list')
  await writeFile(join(root, 'gate'), '')
  t.equal(await ends(repair), 0)
  await writeFile(list, '{"pack')
  t.strictSame(missing(root, true), ['node_modules/run', 'node_modules/try'], 'a list that was cut short')
})

t.test('the native packages are those of the system that npm installs for', async t => {
  const root = await makeCheckout(t.testdir())
  t.intercept(process, 'platform', { value: 'darwin' })
  t.strictSame(missing(root, false), ['node_modules/run', 'node_modules/mac'])
})

t.test('what npm says becomes one line', async t => {
  const log = 'npm error A complete log of this run can be found in: /logs/1.log\n'
  for (const [said, expected] of [
    [
      'npm error code ECONNREFUSED\nnpm error syscall connect\n',
      /cannot reach its registry \(ECONNREFUSED\); check/,
    ],
    ['npm ERR! code ENOTFOUND\nnpm ERR! errno ENOTFOUND\n', /cannot reach its registry \(ENOTFOUND\)/],
    ['npm error code ENOSPC\nnpm error path /a b/c\n', /disk is full \(ENOSPC at \/a b\/c\); free/],
    [
      'npm error code EACCES\nnpm error path /a\nnpm error errno -13\n',
      /cannot write \/a \(EACCES\); run this as/,
    ],
    [`npm error code E401\n${log}`, /cannot install the packages \(E401\); see \/logs\/1\.log$/],
    ['', /cannot install the packages \(no reason given\)$/],
  ] as const) {
    t.match(explain(said), expected)
    t.notMatch(explain(said), '\n')
  }
})
