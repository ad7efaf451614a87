import { UserError } from '#lib/errors.ts'
import {
  type Archive,
  type Candidate,
  candidatesOf,
  DEFAULT_MIRRORS,
  MIRROR_VARIABLES,
  namedMirror,
  type Source,
  siblingOf,
  withoutPassword,
} from '../mirrors.ts'
import { type Asking, admitsKey, identify } from './identify.ts'

/** A host has one or two mirrors of Debian. The bound is for those with dozens of vendors. */
const ASKED_MAX = 6

export interface ArchiveChoice extends Asking {
  sources: Source[]
  environment: Record<string, string | undefined>
  /** The suite that each archive must have. It need not be the one that the host runs. */
  suites: Record<Archive, string>
  note(line: string): void
}

/**
 * Chooses each archive: the one that the environment names, else the first of apt's that Debian's keys have signed,
 * else the one beside the other archive, else Debian's own.
 *
 * @throws UserError when a variable is invalid, or names a server that is not a mirror
 */
export async function chooseArchives(choice: ArchiveChoice): Promise<Record<Archive, string>> {
  const named = {
    main: namedMirror(choice.environment, 'main'),
    security: namedMirror(choice.environment, 'security'),
  }
  const rejected: string[] = []
  const main = named.main ?? (await firstOfDebian('main', named.security, choice, rejected))
  const security = named.security ?? (await firstOfDebian('security', main, choice, rejected))
  if (main !== undefined && security !== undefined) return { main, security }
  // A mistyped variable must not send the other half of the downloads to the internet.
  if (named.main !== undefined) await checkArchive(named.main, 'main', choice.suites.main, choice)
  const lacking = (['main', 'security'] as const).filter(
    archive => ({ main, security })[archive] === undefined,
  )
  const why = rejected.length === 0 ? '' : ` (${rejected.join('; ')})`
  choice.note(
    `apt's sources name no mirror of Debian ${choice.suites[lacking[0]!]}${why}: ` +
      `using ${lacking.map(archive => DEFAULT_MIRRORS[archive]).join(' and ')}; for another, set ${example(lacking[0]!)}`,
  )
  return { main: main ?? DEFAULT_MIRRORS.main, security: security ?? DEFAULT_MIRRORS.security }
}

async function firstOfDebian(
  archive: Archive,
  other: string | undefined,
  choice: ArchiveChoice,
  rejected: string[],
): Promise<string | undefined> {
  const candidates: Candidate[] = []
  for (const candidate of candidatesOf(choice.sources, archive)) {
    if (candidate.signedBy === '' || candidate.isDeclared) candidates.push(candidate)
    else if (await admitsKey(candidate.signedBy, choice.keys))
      candidates.push({ ...candidate, isDeclared: true })
  }
  const asked = candidates.slice(0, ASKED_MAX)
  const sibling = other === undefined ? undefined : siblingOf(other, archive)
  if (sibling !== undefined && !asked.some(({ uri }) => uri === sibling))
    asked.push({ uri: sibling, signedBy: '', isDeclared: true })
  let silent: string | undefined
  for (const { uri, isDeclared } of asked) {
    const identity = await identify(uri, choice.suites[archive], choice)
    if (identity.kind === 'debian') return uri
    if (identity.kind === 'unreachable' && isDeclared) silent ??= uri
    else if (isDeclared || identity.kind === 'unreachable')
      rejected.push(`${withoutPassword(uri)} ${identity.problem}`)
  }
  // The host's own mirror is down, or the host is offline. The download then fails with the name that the user knows.
  return silent
}

/**
 * Makes sure that a base URL is a mirror of Debian. A mirror that no longer has an old suite is still one.
 *
 * @throws UserError that names the URL
 */
export async function checkArchive(
  base: string,
  archive: Archive,
  suite: string,
  asking: Asking,
): Promise<void> {
  const identity = await identify(base, suite, asking)
  if (identity.kind === 'debian' || identity.kind === 'unreachable') return
  if (identity.kind === 'lacking') {
    // Its keys may be newer than ours, so it is enough that it exists.
    const { kind } = await identify(base, archive === 'main' ? 'oldstable' : 'oldstable-security', asking)
    if (kind === 'debian' || kind === 'foreign') return
  }
  throw new UserError(
    `${withoutPassword(base)} is not a mirror of Debian: it ${identity.problem}`,
    `name the folder that holds dists/ and pool/, such as ${example(archive)}`,
  )
}

function example(archive: Archive): string {
  return `${MIRROR_VARIABLES[archive]}=${archive === 'main' ? 'http://ftp.de.debian.org/debian' : DEFAULT_MIRRORS.security}`
}
