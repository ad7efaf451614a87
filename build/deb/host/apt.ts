import { execFile } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import {
  chooseMirrors,
  type Mirrors,
  parseAptProxy,
  parseSources,
  parseSourcesList,
  type Source,
} from '../mirrors.ts'

const run = promisify(execFile)

const FOLDER = '/etc/apt'
/** apt answers in a tenth of a second; one that hangs must not hang a build. */
const ANSWER_MS_MAX = 10_000
/** Names of files that apt reads, those that run-parts(8) would take. */
const FILE_NAME = /^[\w:.-]+$/
const LIST = /\.(list|sources)$/
const CONFIGURATION = /^[^.]*$|\.conf$/

/**
 * Finds the Debian archives that this host uses, from the environment and apt's configuration. apt itself is asked
 * where it is installed; otherwise its files are read as it would.
 *
 * @param folder apt's configuration
 * @throws UserError when neither names them
 */
export async function findMirrors(
  environment: Record<string, string | undefined> = process.env,
  folder = FOLDER,
): Promise<Mirrors> {
  const written = await readSources(folder)
  const sources = (await askSources(folder, written)) ?? written
  for (const source of sources) source.uris = await resolveMirrorLists(source.uris)
  const mirrors = chooseMirrors(sources, environment)
  const { hostname } = new URL(mirrors.main)
  const proxy = environment.http_proxy || parseAptProxy(await readConfiguration(folder), hostname)
  return proxy === undefined ? mirrors : { ...mirrors, proxy }
}

/**
 * Asks apt for its effective sources. apt does not report their signing keys, so those come from `written`. Returns
 * undefined when there is no apt.
 */
async function askSources(folder: string, written: readonly Source[]): Promise<Source[] | undefined> {
  // Normalises a URI as apt does: one slash before a path and none at the end.
  const plain = (uri: string) => uri.replace(/^([a-z+]+:)\/\/(?=\/)/, '$1').replace(/\/+$/, '')
  const answer = await ask('apt-get', [
    'indextargets',
    `-oDir::Etc=${folder}`,
    // The downloaded lists are skipped: they say nothing about the configuration and take a second to read.
    ...['-oDir::State::Lists=/nonexistent/', '-oAPT::Get::IndexTargets::ReleaseInfo=false'],
    ...['--format', '$(REPO_URI) $(RELEASE) $(COMPONENT)', 'Created-By: Packages'],
  ])
  return answer
    ?.split('\n')
    .map(line => line.split(' '))
    .filter(words => words.length === 3)
    .map(([uri = '', suite = '', component = '']) => ({
      uris: [plain(uri)],
      suites: [suite],
      components: [component],
      signedBy: written.find(({ uris }) => uris.map(plain).includes(plain(uri)))?.signedBy ?? '',
    }))
}

async function readSources(folder: string): Promise<Source[]> {
  const sources: Source[] = []
  for (const path of [join(folder, 'sources.list'), ...(await list(join(folder, 'sources.list.d'), LIST))]) {
    const text = await read(path)
    sources.push(...(path.endsWith('.sources') ? parseSources(text) : parseSourcesList(text)))
  }
  return sources
}

/** Reads the configuration in apt's order, in which later values win. */
async function readConfiguration(folder: string): Promise<string> {
  const answer = folder === FOLDER ? await ask('apt-config', ['dump', 'Acquire::http']) : undefined
  if (answer !== undefined) return answer
  const files = [...(await list(join(folder, 'apt.conf.d'), CONFIGURATION)), join(folder, 'apt.conf')]
  return (await Promise.all(files.map(read))).join('\n')
}

async function ask(program: string, args: string[]): Promise<string | undefined> {
  return await run(program, args, { timeout: ANSWER_MS_MAX }).then(
    ({ stdout }) => stdout,
    () => undefined,
  )
}

/** Debian's cloud images name their mirrors in a file of their own: `mirror+file:/etc/apt/mirrors/debian.list`. */
async function resolveMirrorLists(uris: string[]): Promise<string[]> {
  const resolved: string[] = []
  for (const uri of uris) {
    const path = /^mirror\+file:(?:\/\/)?(\/.*)$/.exec(uri)?.[1]
    if (path === undefined) resolved.push(uri)
    else
      resolved.push(
        ...(await read(path))
          .split('\n')
          .map(line => line.trim().split(/\s/, 1)[0]!)
          .filter(Boolean),
      )
  }
  return resolved
}

/** A missing or unreadable file counts as empty. */
async function read(path: string): Promise<string> {
  return await readFile(path, 'utf8').catch(() => '')
}

async function list(folder: string, wanted: RegExp): Promise<string[]> {
  const names = await readdir(folder).catch(() => [])
  return names
    .filter(name => FILE_NAME.test(name) && wanted.test(name))
    .sort()
    .map(name => join(folder, name))
}
