import { spawnSync } from 'node:child_process'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { bundlePrograms } from './binary.ts'

const HOT = `const mix = (sum: number, count: number) => (sum * 31 + count) | 0
export function main() {
  let sum = 0
  for (let count = 0; count < 200_000; count++) sum = mix(sum, count)
  return 0
}
`

t.test('meshd stays in the interpreter, and etcd does not', async t => {
  const root = t.testdir({ 'package.json': '{"imports":{"#lib/*":"./lib/*"}}', 'hot.ts': HOT })
  await cp(join(import.meta.dirname, '../../../daemons/lib/errors.ts'), join(root, 'lib/errors.ts'))
  const input = await bundlePrograms(root, new Map(['etcd', 'meshd'].map(name => [name, 'hot.ts'])))
  const run = (name: string) => {
    const args = ['--trace-opt', '--no-concurrent-recompilation', '-', name]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { input, encoding: 'utf8', env: {} })
    return { status, stderr, isOptimized: /<JSFunction (mix|main)/.test(stdout) }
  }
  t.strictSame(run('meshd'), { status: 0, stderr: '', isOptimized: false })
  t.strictSame(run('etcd'), { status: 0, stderr: '', isOptimized: true })
})
