import { OWN_ARCH } from '#lib/architecture.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { readText } from '#lib/host/text.ts'
import { PROXY_VARIABLES } from '#lib/http/proxy.ts'
import { readLines } from '#lib/update-conf/lines.ts'
import { fetchExtension } from '../../agent/host/extensions.ts'
import type { Machine } from '../../agent/host/machine.ts'
import { mirrorsOf, settingsOf } from '../../agent/host/read-update-conf.ts'
import { Store } from '../../agent/host/store.ts'
import { WebSource } from '../../agent/host/web.ts'
import { fromAny, type Source } from '../../agent/source.ts'
import { openEnvelope } from '../../release/envelope.ts'
import { UpdateError, withCode } from '../../release/failure.ts'
import { DOCUMENT_BYTES_MAX } from '../../release/json.ts'
import { RELEASE_FILE, releaseFolder } from '../../release/places.ts'
import { decodeRelease, RELEASE_TYPE, type Release } from '../../release/release.ts'
import { firstRoot, type Root } from '../../release/root.ts'
import type { Extension } from '../document.ts'
import type { ExtensionStore } from './store.ts'

/** The agent's unit reads its proxy from this file. */
const AGENT_ENVIRONMENT = '/etc/default/update-engine'

interface Place {
  machine: Machine
  store: ExtensionStore
  warn: (line: string) => void
}

/**
 * Fetches extensions that were released with the version that runs, from where this machine's updates come from.
 *
 * @throws UserError when that version has none of such a name
 */
export async function fetchByName(
  names: readonly string[],
  { machine, store, warn }: Place,
): Promise<Extension[]> {
  const settings = await settingsOf(machine)
  const mirrors = mirrorsOf(settings, undefined)
  if (mirrors.length === 0)
    throw new UserError(
      `no mirror is set for extension ${names[0]}`,
      'set MIRROR in /etc/coreos/update.conf, or name a file',
    )
  const { version } = await machine.running()
  const root = firstRoot(await new Store(machine, warn).readRoot(), 'the root document')
  const options = { warn, environment: await proxyEnvironment(machine, warn) }
  const source = new WebSource({ ...settings, mirrors }, new AbortController().signal, undefined, options)
  try {
    const release = await fromAny(source, mirror => readOwnRelease(mirror, root, version))
    const found = names.map(name => {
      const one = release.extensions.find(({ extension }) => extension.name === name)
      if (one !== undefined) return one
      const others = release.extensions.map(({ extension }) => extension.name)
      throw new UserError(
        `version ${version} was released without extension ${name}`,
        `it has ${others.sort().join(', ') || 'none'}`,
      )
    })
    for (const one of found)
      await fetchExtension(store, one, { source, release, rate: settings.rate }, undefined)
    return found.map(({ extension }) => extension)
  } finally {
    source.close()
  }
}

/** `proxyEnvironment` returns the agent's proxy settings. A variable of the caller's takes the place of the file's. */
async function proxyEnvironment(machine: Machine, warn: Place['warn']): Promise<NodeJS.ProcessEnv> {
  const text = await readText(machine.path(AGENT_ENVIRONMENT), { place: AGENT_ENVIRONMENT }).catch(error => {
    if (errorCode(error) === 'EACCES') warn(`${AGENT_ENVIRONMENT} is ignored: permission denied`)
    else if (errorCode(error) !== 'ENOENT') throw error
    return ''
  })
  // The keys come in upper case, and the caller's lower-case variables have priority over those.
  const proxies = readLines(text).flatMap(line =>
    line.key !== undefined && PROXY_VARIABLES.includes(line.key) ? [[line.key, line.value]] : [],
  )
  return { ...Object.fromEntries(proxies), ...process.env }
}

/** Reads the release document of the running version, even if no channel offers it any more. */
async function readOwnRelease(source: Source, root: Root, version: string): Promise<Release> {
  const path = `${releaseFolder(version, OWN_ARCH)}/${RELEASE_FILE}`
  const what = `${source.name}/${path}`
  const envelope = await source.read(path, DOCUMENT_BYTES_MAX)
  if (envelope === undefined)
    throw new UpdateError(
      'releaseSignature',
      `${what} is missing`,
      `release version ${version} there, or name a file`,
    )
  const release = withCode('releaseSignature', () =>
    decodeRelease(openEnvelope(envelope, RELEASE_TYPE, root.roles.release, what), what),
  )
  if (release.version === version && release.arch === OWN_ARCH) return release
  throw new UpdateError(
    'releaseSignature',
    `${what} describes version ${release.version} for ${release.arch}`,
  )
}
