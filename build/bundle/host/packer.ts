// Packs the loader WORK/orlop.cjs and the bundles in WORK/assets onto WORK/node as WORK/orlop with pkg. Started by
// binary.ts with TMPDIR=WORK.

import { execFile } from 'node:child_process'
import { appendFile, readdir, stat } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ARCHITECTURES, OWN_ARCH } from '#lib/architecture.ts'
import type { SeaConfig } from '../../../node_modules/@yao-pkg/pkg/lib-es5/sea.js'
import { BUNDLE_PARAMETERS } from '../loader.ts'

interface Order {
  work: string
  seaConfig: SeaConfig
  /** The words that run WORK/node, if it is of another architecture. */
  emulator: string[]
}

/**
 * V8 orders the contents of a code cache by hashes with a random seed. With a fixed seed, the same program gives the
 * same cache. V8 ignores this flag when it checks a cache against the current flags, so the binary accepts the cache
 * although it runs with random hashes.
 */
const GENERATOR_FLAG = '--random-seed=1'

/**
 * Writes the code cache of each bundle among its arguments. Only the Node that made a cache accepts it. The arguments
 * are bare names: V8 would store the whole path in the cache, even if only a slice of it were the file name.
 */
const COMPILER = `for (const filename of process.argv.slice(1)) {
  const text = fs.readFileSync(filename, 'utf8')
  const compiled = vm.compileFunction(text, ${JSON.stringify(BUNDLE_PARAMETERS)}, { filename, produceCachedData: true })
  fs.writeFileSync(filename.replace(/cjs$/, 'cache'), compiled.cachedData)
}`

/** Assets are padded to multiples of this size, so that a program that grows a little does not move the others. */
const ASSET_STEP_BYTES = 8192

const order: Order = JSON.parse(process.argv[2] ?? '')
const execute = promisify(execFile)
const require = createRequire(import.meta.url)
const assets = await makeAssets(join(order.work, 'assets'), join(order.work, 'node'))
seedGenerator()
answerLdd()
// The command line of pkg can pass neither the base binary nor execArgvExtension; its module for this can. It is not
// among the package's exports, hence the path.
const { default: sea } = await import('../../../node_modules/@yao-pkg/pkg/lib-es5/sea.js')

// pkg works in a new folder under TMPDIR. The path of the main file ends up in the binary and must be the same on every
// host, so it is given relative to that folder.
const seaConfig = { ...order.seaConfig, main: '../orlop.cjs', assets }
await sea.default(join(order.work, 'orlop.cjs'), {
  // pkg runs the given Node only if the target is said to be the host's. The architecture decides nothing else.
  targets: [
    {
      nodeRange: 'node26',
      platform: 'linux',
      arch: ARCHITECTURES[OWN_ARCH].node as never,
      output: join(order.work, 'orlop'),
    },
  ],
  nodePath: join(order.work, 'node'),
  seaConfig,
})

/** `makeAssets` adds a code cache to each bundle in `folder`, and returns the paths of all files by their names. */
async function makeAssets(folder: string, node: string): Promise<Record<string, string>> {
  const bundles = (await readdir(folder)).sort()
  // A cache is valid only for a text of the same length, so the texts are padded first.
  for (const name of bundles) await pad(join(folder, name))
  await generate(node, ['--eval', COMPILER, ...bundles], folder)
  const names = (await readdir(folder)).sort()
  for (const name of names) await pad(join(folder, name))
  return Object.fromEntries(names.map(name => [name, join(folder, name)]))
}

/** V8 ignores spaces after a script, and any bytes after a code cache. */
async function pad(path: string): Promise<void> {
  await appendFile(path, ' '.repeat(-(await stat(path)).size & (ASSET_STEP_BYTES - 1)))
}

/** pkg starts Node to compile the program but cannot pass it a flag, so `seedGenerator` patches `execFile`. */
function seedGenerator(): void {
  const childProcess: { execFile: unknown } = require('node:child_process')
  childProcess.execFile = Object.assign(() => undefined, { [promisify.custom]: generate })
}

/** `generate` runs the Node that is packed. */
function generate(node: string, args: readonly string[], cwd?: string): Promise<unknown> {
  // A cross build runs the target's Node under qemu-user, because only that Node can make its code cache.
  const [file, ...words] = [...order.emulator, node, GENERATOR_FLAG, ...args]
  return execute(file!, words, { cwd })
}

/** pkg runs the host's ldd to tell glibc from musl, and fails on a host without ldd and /lib. Our Node is built for glibc. */
function answerLdd(): void {
  const childProcess: {
    spawnSync: (file: string, ...rest: unknown[]) => unknown
  } = require('node:child_process')
  const { spawnSync } = childProcess
  childProcess.spawnSync = (file, ...rest) =>
    file === 'ldd' ? { stdout: '', stderr: '' } : spawnSync(file, ...rest)
}
