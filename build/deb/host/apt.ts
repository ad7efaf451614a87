import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { describeFailure } from '#lib/errors.ts'
import { isAbsent } from '#lib/host/files.ts'
import { readBounded } from '#lib/host/text.ts'
import { decodeText } from '#lib/text/decode.ts'
import { root as ownRoot } from '../../place.ts'
import { parseAptConfiguration } from '../aptconf.ts'
import {
  type Mirrors,
  namedMirror,
  parseAptProxy,
  parseSources,
  parseSourcesList,
  type Source,
} from '../mirrors.ts'
import { aptProxiesOf, ignoredProxies } from '../proxy.ts'
import { chooseArchives } from './archives.ts'
import { readArchiveTrust } from './keys.ts'
import { Transport } from './transport.ts'

type Environment = Record<string, string | undefined>
type Warn = (line: string) => void

const run = promisify(execFile)

/** apt answers in a tenth of a second; one that hangs must not hang a build. */
const ANSWER_MS_MAX = 10_000
/** Names of files that apt reads, those that run-parts(8) would take. */
const FILE_NAME = /^[\w:.-]+$/
const LIST = /\.(list|sources)$/
const CONFIGURATION = /^[^.]*$|\.conf$/

/** A vendor's server that is down must not hold up a build for long. */
const STALL_MS = 10_000
const RETRIES = { attempts: 2, backoffMs: 200 }

export interface FindOptions {
  /** The repository whose keys and suites count; by default this one. */
  root?: string
  signal?: AbortSignal | undefined
  /** Receives the note that Debian's own servers are used. */
  note?: Warn
  /** Receives a line for each ignored setting. */
  warn?: Warn
  stallMs?: number
}

/**
 * Finds the Debian archives that this host uses, from the environment and apt's configuration: see `chooseArchives`.
 *
 * @param folder apt's configuration; by default where APT_CONFIG says, else /etc/apt
 * @throws UserError when a variable is wrong
 */
export async function findMirrors(
  environment: Environment = process.env,
  folder?: string,
  options: FindOptions = {},
): Promise<Mirrors> {
  const {
    root = ownRoot,
    signal,
    note = () => undefined,
    warn = () => undefined,
    stallMs = STALL_MS,
  } = options
  const { sources, configuration } = await readApt(environment, folder, warn)
  const aptProxies = aptProxiesOf(configuration)
  const [main, security] = [namedMirror(environment, 'main'), namedMirror(environment, 'security')]
  const transport = new Transport({ environment, aptProxies, retries: RETRIES, stallMs })
  const archives =
    main !== undefined && security !== undefined
      ? { main, security }
      : await readArchiveTrust(root)
          .then(trust => chooseArchives({ ...trust, sources, environment, transport, signal, note }))
          .finally(() => transport.close())
  for (const line of ignoredProxies([archives.main, archives.security], environment, aptProxies)) warn(line)
  const mirrors: Mirrors = archives
  const proxy = environment.http_proxy || parseAptProxy(configuration, new URL(archives.main).hostname)
  if (proxy !== undefined) mirrors.proxy = proxy
  if (Object.entries(aptProxies).some(([name, value]) => name !== 'acquire::http::proxy' || value !== proxy))
    mirrors.aptProxies = aptProxies
  return mirrors
}

interface Places {
  sourceList: string
  sourceParts: string
  main: string
  parts: string
}

/** Reads apt's sources and configuration. apt itself is asked where it is installed; otherwise its files are read as it would. */
export async function readApt(
  environment: Environment = process.env,
  folder?: string,
  warn: Warn = () => undefined,
): Promise<{ sources: Source[]; configuration: string }> {
  const first = environment.APT_CONFIG ? await read(environment.APT_CONFIG, warn, true) : ''
  const places = placesOf(first, folder)
  const written: Source[] = []
  for (const path of [places.sourceList, ...(await list(places.sourceParts, LIST))]) {
    const text = await read(path, warn)
    try {
      written.push(...(path.endsWith('.sources') ? parseSources(text) : parseSourcesList(text)))
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error
      warn(`${path} is ignored: ${error.message}`)
    }
  }
  const asked = await askSources(places, written)
  // apt drops a source whose file has a byte-order mark, or refuses them all.
  const sources = asked === undefined || asked.length === 0 ? written : asked
  for (const source of sources) source.uris = await resolveMirrorLists(source.uris, warn)
  const isUsual = folder === undefined && first === ''
  const dumped = isUsual ? await ask('apt-config', ['dump', 'Acquire::http', 'Acquire::https']) : undefined
  // In apt's order, in which later values win.
  const files = dumped === undefined ? [...(await list(places.parts, CONFIGURATION)), places.main] : []
  const texts = await Promise.all(files.map(path => read(path, warn)))
  return { sources, configuration: dumped ?? [first, ...texts].join('\n') }
}

/** Finds the files as apt.conf(5) says under "Directories". */
function placesOf(configuration: string, folder: string | undefined): Places {
  const values = parseAptConfiguration(configuration)
  const etc = resolve(folder ?? resolve(values.get('dir') ?? '/', values.get('dir::etc') ?? 'etc/apt'))
  const place = (key: string, usual: string): string => resolve(etc, values.get(`dir::etc::${key}`) ?? usual)
  return {
    sourceList: place('sourcelist', 'sources.list'),
    sourceParts: place('sourceparts', 'sources.list.d'),
    main: place('main', 'apt.conf'),
    parts: place('parts', 'apt.conf.d'),
  }
}

/**
 * Asks apt for its effective sources. apt does not report their signing keys, so those come from `written`. Returns
 * undefined when there is no apt.
 */
async function askSources(places: Places, written: readonly Source[]): Promise<Source[] | undefined> {
  // Normalises a URI as apt does: one slash before a path and none at the end.
  const plain = (uri: string) => uri.replace(/^([a-z+]+:)\/\/(?=\/)/, '$1').replace(/\/+$/, '')
  const answer = await ask('apt-get', [
    'indextargets',
    `-oDir::Etc::SourceList=${places.sourceList}`,
    `-oDir::Etc::SourceParts=${places.sourceParts}`,
    // The downloaded lists are skipped: they say nothing about the configuration and take a second to read.
    '-oDir::State::Lists=/nonexistent/',
    '-oAPT::Get::IndexTargets::ReleaseInfo=false',
    '--format',
    '$(REPO_URI) $(RELEASE) $(COMPONENT)',
    'Created-By: Packages',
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

async function ask(program: string, args: string[]): Promise<string | undefined> {
  return await run(program, args, { timeout: ANSWER_MS_MAX }).then(
    ({ stdout }) => stdout,
    () => undefined,
  )
}

/** Debian's cloud images name their mirrors in a file of their own: `mirror+file:/etc/apt/mirrors/debian.list`. */
async function resolveMirrorLists(uris: string[], warn: Warn): Promise<string[]> {
  const resolved: string[] = []
  for (const uri of uris) {
    const path = /^mirror\+file:(?:\/\/)?(\/.*)$/.exec(uri)?.[1]
    if (path === undefined) resolved.push(uri)
    else
      resolved.push(
        ...(await read(path, warn))
          .split('\n')
          .map(line => line.trim().split(/\s/, 1)[0]!)
          .filter(Boolean),
      )
  }
  return resolved
}

/** A missing or unreadable file counts as empty. */
async function read(path: string, warn: Warn, isRequired = false): Promise<string> {
  try {
    const bytes = await readBounded(path)
    const decoded = decodeText(bytes)
    // apt takes any bytes, and old files have comments in Latin-1.
    return 'text' in decoded ? decoded.text : bytes.toString('latin1')
  } catch (error) {
    if (isRequired || !isAbsent(error)) warn(`ignored an apt file: ${describeFailure(error) ?? path}`)
    return ''
  }
}

async function list(folder: string, wanted: RegExp): Promise<string[]> {
  // apt's files are only hints, so a folder that cannot be read counts as empty.
  const names = await readdir(folder).catch(() => [])
  return names
    .filter(name => FILE_NAME.test(name) && wanted.test(name))
    .sort()
    .map(name => join(folder, name))
}
