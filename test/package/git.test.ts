// npm builds the package from a git repository, and installs it.

import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { folder, NPM_FLAGS, ROOT, run } from './newcomer.ts'

t.test("the manual's line installs the package from a git URL", async t => {
  const [line] = /npm install -g .*git\+https:\S+\)"/.exec(
    await readFile(join(ROOT, 'docs/commands.md'), 'utf8'),
  )!
  const prefix = join(folder, 'from-git')
  const settings = {
    npm_config_prefix: prefix,
    npm_config_prefer_offline: 'true',
    URL: `git+file://${ROOT}`,
  }
  t.match(await run('sh', ['-c', line.replace(/git\+https:[^)]+/, () => '"$URL"')], folder, settings), {
    status: 0,
  })
  for (const name of ['orlop', 'fleetctl'])
    t.match(await run(process.execPath, [join(prefix, 'bin', name), 'help', 'deploy'], folder), {
      status: 0,
      stdout: `${name} deploy --scale`,
    })
})

t.test('our installer, run by `npm install -g`', async t => {
  const checkout = join(folder, 'checkout')
  await cp(join(ROOT, 'build/cli/install.mjs'), join(checkout, 'install.mjs'))
  const { version } = JSON.parse(await readFile(join(ROOT, 'node_modules/ms/package.json'), 'utf8'))
  const manifest = {
    name: 'small',
    version: '1.0.0',
    scripts: { prepare: 'node prepare.mjs' },
    devDependencies: { ms: version },
  }
  await writeFile(join(checkout, 'package.json'), JSON.stringify(manifest))
  await writeFile(
    join(checkout, 'prepare.mjs'),
    `import { install } from './install.mjs'
    const problem = install(process.cwd(), true)
    if (problem) throw problem`,
  )
  const steps = [
    'npm install --package-lock-only --ignore-scripts --prefer-offline --no-audit',
    'git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm small',
  ]
  t.match(await run('sh', ['-c', steps.join(' && ')], checkout), { status: 0 })
  const words = ['install', '-g', '--prefix', join(folder, 'global'), ...NPM_FLAGS]

  const fromGit = await run('npm', [...words, `git+file://${checkout}`], folder)
  // An npm that has learnt to build a git URL with -g needs no advice.
  t.ok(fromGit.status === 0 || fromGit.stderr.includes('npm pack -s URL'), fromGit.stderr)

  t.match(await run('npm', [...words, checkout], folder), { status: 0 })
  t.ok((await readdir(join(checkout, 'node_modules'))).includes('ms'), 'the packages go into the checkout')
})
