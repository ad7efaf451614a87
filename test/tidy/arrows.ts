import { posix } from 'node:path'
import { importsOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

/** Folders of ours that code of a folder may import from, beside its own. Longest match counts. */
const ARROWS: Record<string, string[]> = {
  // The host checks user-data as the machines will, and knows which ports they guard.
  // It also builds the dashboard's page into fleetctl.
  build: ['update-engine', 'daemons/lib', 'daemons/cloudinit', 'daemons/mesh/core', 'daemons/fleetctl'],
  'update-engine': ['daemons/lib'],
  'daemons/lib': [],
  // This is a separate package that others use too, so it imports nothing of ours.
  'daemons/journald': [],
  test: ['build', 'update-engine', 'daemons'],
}
/** A daemon (`daemons/NAME`) may import from there, and what another daemon offers to its clients. */
const DAEMON_ARROWS = ['daemons/lib']
const PUBLIC_OF_DAEMON = /^daemons\/[^/]+\/(client|types)\.ts$/
/** `OWN_PACKAGES` maps each package of this repository, which any code may import, to its only entry point. */
const OWN_PACKAGES = new Map([['systemd-journald-ts', 'daemons/journald/mod.ts']])
/** Code that goes into the binary of the image: it may use Node and our code, and of npm only `BUNDLED`. */
const IN_IMAGE = /^(daemons|update-engine)\//
/** Only the host's command line and tests may draw in native code. */
const NATIVE = new Map([['node-pty', /^(build\/vm|build\/cli|test)\//]])
/** `FOR_TESTS` holds helpers that tests in any folder share. */
const FOR_TESTS = 'test/lib/'
const CODE_FILE = /\.([cm]?[jt]sx?|py|pl|rb|lua|wasm|node)$/
/** `HTTPS` is the only module through which code may reach encrypted servers. */
const HTTPS = 'daemons/lib/tls/host/https.ts'
const DATA_FOLDERS = /^(image|kernel-config)\//

/** `checkArrows` returns a message for each import that the architecture forbids. */
export function checkArrows(sources: readonly Source[]): string[] {
  const problems: string[] = []
  for (const source of sources.filter(isCode)) {
    for (const { specifier, typeOnly } of importsOf(source.text)) {
      if (typeOnly && specifier === 'node:https') continue
      const problem = problemOf(source.path, specifier)
      if (problem !== undefined) problems.push(`${source.path} imports ${specifier}: ${problem}`)
    }
  }
  return problems
}

/** `checkPrograms` finds code that locates a program by its source path. The npm package has bundles, not sources. */
export function checkPrograms(sources: readonly Source[]): string[] {
  return sources
    .filter(
      ({ path }) => path.startsWith('build/') && isCode({ path, text: '' }) && !path.endsWith('.test.ts'),
    )
    .filter(({ text }) => /import\.meta\.\w+, ['"`][^'"`]*\.ts|\.ts['"`], import\.meta/.test(text))
    .map(({ path }) => `${path} looks for a source beside itself; name it in build/place.ts`)
}

/** image/ and kernel-config/ say what, never how: data, templates and shell scripts of the image only. */
export function checkDataFolders(sources: readonly Source[]): string[] {
  return sources
    .filter(({ path }) => DATA_FOLDERS.test(path) && CODE_FILE.test(path))
    .map(({ path }) => `${path} is code; image/ and kernel-config/ hold data only`)
}

/** The path in the repository that an import means, or undefined when it means a package or Node. */
export function resolveImport(path: string, specifier: string): string | undefined {
  if (specifier.startsWith('#lib/')) return `daemons/lib/${specifier.slice('#lib/'.length)}`
  if (specifier.startsWith('.')) return posix.join(posix.dirname(path), specifier)
  return OWN_PACKAGES.get(specifier)
}

function problemOf(path: string, specifier: string): string | undefined {
  const target = resolveImport(path, specifier)
  if (target === undefined) return packageProblem(path, specifier)
  // A file that a package does not export is still of that package.
  const owner = /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(target)?.[1]
  if (owner !== undefined) return packageProblem(path, owner)
  if (DATA_FOLDERS.test(target)) return 'data is read as a file of the repository that is built, not imported'
  if (OWN_PACKAGES.has(specifier))
    return path.startsWith('daemons/lib/') ? 'daemons/lib imports nothing of ours' : undefined
  const from = folderOf(path)
  const to = folderOf(target)
  if (from === to) return undefined
  if (target.endsWith('.test.ts')) return 'a test is imported by nobody'
  if (path.endsWith('.test.ts') && target.startsWith(FOR_TESTS)) return undefined
  const allowed = ARROWS[from] ?? DAEMON_ARROWS
  if (allowed.some(folder => target.startsWith(`${folder}/`))) return undefined
  if (from.startsWith('daemons/') && from !== 'daemons/lib' && PUBLIC_OF_DAEMON.test(target)) return undefined
  return `${from} may import from ${allowed.join(', ') || 'nothing of ours'}, not from ${to}`
}

/**
 * The packages of npm that go into the binary. YAML and XML are too large to parse by
 * hand, JSON.parse gives no line and column of a value, and Node cannot decompress the xz of old journals. The
 * messages of etcd's v3 API are generated for the protobuf library. tar-stream, the only one with dependencies, lets
 * appd and fleetctl check each entry of an archive before it is written.
 */
const BUNDLED = [
  '@bufbuild/protobuf',
  '@bufbuild/protobuf/wire',
  'croner',
  'yaml',
  'tar-stream',
  'xz-decompress',
  '@rgrove/parse-xml',
  'jsonc-parser',
  'jsonc-parser/lib/esm/impl/scanner.js',
]
/** Pages run in browsers, and are bundled with what they import. Packed programs do not have the bundler. */
const IN_BROWSER = /^(update-engine\/server|daemons\/fleetctl\/dashboard|daemons\/lib)\/page\//

function packageProblem(path: string, specifier: string): string | undefined {
  const isTest = path.endsWith('.test.ts') || path.startsWith('test/')
  if (specifier === 'node:https' && path !== HTTPS && !isTest)
    return `${HTTPS} is to be used, which trusts what the machine trusts`
  if (specifier.startsWith('node:')) return undefined
  if (specifier === 'tap') return isTest ? undefined : 'tap is for tests'
  if (BUNDLED.includes(specifier)) return undefined
  if (IN_BROWSER.test(path)) return undefined
  if (IN_IMAGE.test(path) && !isTest) return 'what runs in the image needs Node only'
  const where = NATIVE.get(specifier)
  return where === undefined || where.test(path) ? undefined : 'native code stays on the host'
}

function folderOf(path: string): string {
  const [top = '', second = ''] = path.split('/')
  return top === 'daemons' ? `${top}/${second}` : top
}
