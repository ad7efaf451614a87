import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, watch } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { endMarked, marked } from './leftovers.ts'

const DESTROY_MS_MAX = patience(30_000)

t.setTimeout(0)
t.test('the machines of a test that the runner kills are destroyed', async t => {
  const home = t.testdir({ machines: { 'core-01': {} } })
  const code = `import { keepMachines } from ${JSON.stringify(import.meta.resolve('../vm/lib/keeper.ts'))}
    keepMachines(process.argv[1])
    console.log('kept')`
  const { env, name } = marked(process.env)
  const test = spawn(process.execPath, ['--input-type=module', '-e', code, home], { env })
  await once(test.stdout, 'data')
  const watcher = watch(join(home, 'machines'))
  t.teardown(() => watcher.close())
  endMarked(name)
  await once(watcher, 'change', { signal: AbortSignal.timeout(DESTROY_MS_MAX) })
  t.notOk(existsSync(join(home, 'machines/core-01')))
})
