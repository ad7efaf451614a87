import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmod, mkdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import pkg from '@yao-pkg/pkg/package.json' with { type: 'json' }
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { fileBlob } from '../../fs/host/blob.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import { readData } from '../../host/data.ts'
import { BUNDLES, DAEMONS, isPackage, programFile } from '../../place.ts'
import { binutil, emulatorWords } from '../../tools/cross.ts'
import { asciiOnly } from '../ascii.ts'
import { type Bundles, groupPrograms, loaderSource } from '../loader.ts'
import { multicallSource, type Programs, parsePrograms, RUNTIME_FLAGS } from '../programs.ts'
import { threadInside } from '../thread.ts'
import { steadyHeader } from './header.ts'
import { trimIcuIn } from './icu.ts'
import { type Library, librariesOf } from './notices.ts'
import { pageInside, withoutDashboard } from './page.ts'
import { librariesEnvironment, pinnedNode } from './pinned.ts'
import { markModules, steadyBundle } from './steady.ts'

export interface BinaryContext {
  /** The repository. */
  root: string
  cache: Cache
  tools: Pick<ToolRunner, 'folder' | 'run'>
  progress: Progress
  signal?: AbortSignal | undefined
  /** Takes the place of the pinned Node. */
  node?: OtherNode | undefined
  /** Of `node`. For another one than this host's, `tools` must be those of a cross build. */
  arch?: Arch | undefined
}

export interface OtherNode {
  version: string
  /** Identifies its content for the cache. */
  sha256: string
  /** Writes its binary to a file. It is called only when the cache lacks the packed binary. */
  write(target: string): Promise<void>
}

export interface Binary {
  path: string
  size: number
  sha256: string
  /** Bytes of JavaScript in all its bundles. */
  bundleBytes: number
  /** The names it can be called by. */
  programs: string[]
  nodeVersion: string
  /** The npm packages in it; absent in an outline. */
  libraries?: Library[]
}

/** The file beside the daemons' bundles in the npm package that lists their libraries. */
export const DAEMON_LIBRARIES = 'daemons.libraries.json'

/** Raise it when the packing method changes and the versions in the cache key do not. */
const FORMAT = 8

/**
 * `SEA_CONFIG` sets how Node reads the blob in the binary.
 * - execArgvExtension none: the caller's NODE_OPTIONS must not change a daemon's behaviour.
 * - useCodeCache: the loader need not be compiled at each start; see packer.ts for how it stays reproducible.
 */
const SEA_CONFIG = {
  useCodeCache: true,
  execArgvExtension: 'none',
  disableExperimentalSEAWarning: true,
  execArgv: RUNTIME_FLAGS,
}

/** All bundles of a process share one esbuild, which must not be stopped under any of them. */
let bundlesUnderWay = 0

/**
 * `buildBinary` bundles each program of image/programs.json with esbuild (the npm package ships the bundles prebuilt)
 * and packs them with pkg onto the stripped Node. The same sources give the same bytes, and the cache key
 * covers all inputs.
 *
 * @throws UserError for a broken list of programs or a program that does not compile; whatever `node.write` throws
 */
export async function buildBinary(context: BinaryContext): Promise<Binary> {
  const task = context.progress.begin('Packing the daemons into one binary')
  const listFile = 'image/programs.json'
  const programs = parsePrograms(await readData(context.root, listFile), listFile)
  const { bundles, libraries } = await bundlesAndLibraries(context.root, programs)
  const { node } = context
  const nodeVersion = (node ?? pinnedNode()).version
  const key = createHash('sha256')
    .update(JSON.stringify([FORMAT, nodeVersion, pkg.version, SEA_CONFIG, basename(context.tools.folder)]))
    .update(JSON.stringify(bundles))
    .update(node?.sha256 ?? '')
    .digest('hex')
  const folder = await context.cache.entry('binary', key, path => pack(bundles, path, context))
  const path = join(folder, 'orlop')
  const { size } = await stat(path)
  const sha256 = (await readFile(join(folder, 'sha256'), 'utf8')).trim()
  task.end(`${programs.size} programs, ${(size / 1e6).toFixed(1)} MB`)
  return {
    path,
    size,
    sha256,
    bundleBytes: Object.values(bundles.texts).reduce((sum, text) => sum + Buffer.byteLength(text), 0),
    programs: [...programs.keys()].sort(),
    nodeVersion,
    libraries,
  }
}

async function bundlesAndLibraries(
  root: string,
  programs: Programs,
): Promise<{ bundles: Bundles; libraries: Library[] }> {
  if (isPackage) {
    const libraries = JSON.parse(await readFile(join(root, BUNDLES, DAEMON_LIBRARIES), 'utf8'))
    return { bundles: JSON.parse(await readFile(join(root, BUNDLES, DAEMONS), 'utf8')), libraries }
  }
  const { bundles, inputs } = await bundleEach(root, programs)
  // esbuild's process would hold half a gigabyte while pkg needs a whole one. It starts again when it is needed.
  const { stop } = await import('esbuild')
  if (bundlesUnderWay === 0) await stop()
  return { bundles, libraries: await librariesOf(inputs, root) }
}

/** `outlineBinary` describes the binary without packing it: the plain Node, which needs the same libraries, and the names. */
export async function outlineBinary(root: string, node?: { version: string; path: string }): Promise<Binary> {
  const listFile = 'image/programs.json'
  const programs = [...parsePrograms(await readData(root, listFile), listFile).keys()].sort()
  const { version: nodeVersion, path } = node ?? pinnedNode()
  const sha256 = createHash('sha256').update(`outline of Node ${nodeVersion}`).digest('hex')
  return { path, size: (await stat(path)).size, sha256, bundleBytes: 0, programs, nodeVersion }
}

/**
 * `bundleEach` gives each program a bundle of its own, so that no process holds the code of another program.
 *
 * @returns the bundles, and the paths of their source files
 */
export async function bundleEach(
  root: string,
  programs: Programs,
): Promise<{ bundles: Bundles; inputs: string[] }> {
  const groups = groupPrograms(programs)
  const made = await Promise.all(
    [...groups].map(async ([name, group]) => ({ name, ...(await bundleWithInputs(root, group)) })),
  )
  const texts = Object.fromEntries(made.map(({ name, bundle }) => [name, Buffer.from(bundle).toString()]))
  const inputs = new Set(made.flatMap(({ inputs }) => inputs))
  return { bundles: { loader: loaderSource(groups), texts }, inputs: [...inputs] }
}

/** `bundlePrograms` puts programs into one CommonJS file that runs the one it is called as. */
export async function bundlePrograms(root: string, programs: Programs): Promise<Uint8Array> {
  return (await bundleWithInputs(root, programs)).bundle
}

/** `bundleWithInputs` returns the same bundle as `bundlePrograms`, and the paths of its source files. */
export async function bundleWithInputs(
  root: string,
  programs: Programs,
): Promise<{ bundle: Uint8Array; inputs: string[] }> {
  // esbuild is imported lazily because the npm package does not install it.
  const { build } = await import('esbuild')
  const pageInputs: string[] = []
  bundlesUnderWay += 1
  try {
    const result = await build({
      stdin: { contents: multicallSource(programs), resolveDir: root, sourcefile: 'multicall.js' },
      absWorkingDir: root,
      // The bundle names each module by its path, which must not depend on where a linked node_modules lies.
      preserveSymlinks: true,
      bundle: true,
      write: false,
      metafile: true,
      platform: 'node',
      format: 'cjs',
      target: 'node26',
      // The loader compiles a bundle as a function, which has `require` but no `import()`.
      supported: { 'dynamic-import': false },
      minifyWhitespace: true,
      minifySyntax: true,
      // esbuild assigns short names by frequency, so one more use of a name would rename many across the bundle.
      minifyIdentifiers: false,
      legalComments: 'inline',
      logLevel: 'silent',
      plugins: [withoutDashboard, pageInside(pageInputs), threadInside(), markModules],
    })
    const inputs = [...Object.keys(result.metafile.inputs), ...pageInputs]
    return { bundle: steadyBundle(Buffer.from(asciiOnly(result.outputFiles[0]!.text))), inputs }
  } catch (error) {
    const [first] =
      (error as { errors?: { text: string; location: { file: string; line: number } | null }[] }).errors ?? []
    if (first === undefined) throw error
    const place = first.location ? `${first.location.file}:${first.location.line}: ` : ''
    throw new UserError(`${place}${first.text}`)
  } finally {
    bundlesUnderWay -= 1
  }
}

async function pack({ loader, texts }: Bundles, folder: string, context: BinaryContext): Promise<void> {
  const work = join(folder, 'work')
  await mkdir(join(work, 'assets'), { recursive: true })
  await writeFile(join(work, 'orlop.cjs'), loader)
  for (const [name, text] of Object.entries(texts)) await writeFile(join(work, 'assets', `${name}.cjs`), text)
  await prepareNode(join(work, 'node'), context)
  await runPacker(work, context)
  const binary = join(work, 'orlop')
  await steadyHeader(binary)
  await writeFile(join(folder, 'sha256'), `${(await fileBlob(binary)).sha256}\n`)
  await chmod(binary, 0o755)
  await rename(binary, join(folder, 'orlop'))
  await rm(work, { recursive: true })
}

/** Node is stripped before packing, because stripping afterwards would cut the program off. */
async function prepareNode(path: string, context: BinaryContext): Promise<void> {
  const { node, tools, signal, arch = OWN_ARCH } = context
  const unpacked = `${path}.whole`
  await node?.write(unpacked)
  await tools.run(binutil('strip', arch), ['-o', path, node === undefined ? pinnedNode().path : unpacked], {
    signal,
  })
  await rm(unpacked, { force: true })
  await trimIcuIn(path)
  await chmod(path, 0o755)
}

/** pkg changes the working directory and keeps global state, so it runs in a separate process. */
async function runPacker(work: string, { tools, signal, arch = OWN_ARCH }: BinaryContext): Promise<void> {
  const environment = { PATH: process.env.PATH ?? '', HOME: work, TMPDIR: work, TZ: 'UTC', LC_ALL: 'C' }
  const child = spawn(
    process.execPath,
    [
      programFile('packer'),
      JSON.stringify({ work, seaConfig: SEA_CONFIG, emulator: emulatorWords(tools.folder, arch) }),
    ],
    {
      env: { ...environment, ...librariesEnvironment() },
      stdio: ['ignore', 'pipe', 'pipe'],
      signal,
      killSignal: 'SIGKILL',
    },
  )
  const output: Buffer[] = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => output.push(chunk))
  const status = await new Promise<number | null>((resolve, reject) => {
    child.on('error', error => reject(signal?.aborted ? signal.reason : error))
    child.on('close', resolve)
  })
  if (status === 0) return
  if (child.signalCode === 'SIGKILL')
    throw new UserError('pkg was killed by SIGKILL', 'it needs 1.1 GiB of memory or swap')
  const lines = Buffer.concat(output).toString().trim().split('\n')
  // An uncaught error ends with its stack and Node's version, which say nothing of the cause.
  const cause = lines.find(line => /^\w*Error\b/.test(line)) ?? lines.slice(-3).join('; ')
  throw new UserError(`pkg failed: ${cause}`)
}
