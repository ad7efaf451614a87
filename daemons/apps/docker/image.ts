import { registryOf } from '#lib/apps/images/reference.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

/** Docker checks the grammar. This only keeps a name from being a flag, or from changing the path of a request. */
const REFERENCE = /^(?!.*(\/[./]|\/$))[A-Za-z0-9][\w.:/@-]{0,511}$/

/** Docker passes on the code of a registry's error, or its status if the answer had no code. */
const DENIED =
  /pull access denied|(^|: )(denied|unauthorized)(:|$)|no basic auth credentials|(HTTP|status:) 40[13]\b/
const UNKNOWN = /(^|: )(manifest|name) unknown|\b(manifest for|repository|artifact) \S+ not found|HTTP 404\b/
const RATE_LIMITED = /(^|: )toomanyrequests|(HTTP|status:) 429\b/

/** It leaves room for the way out in an alert. */
const LOOKUP_REASON_LENGTH_MAX = 140

/** So many images of an app are pulled at once. Docker has its own bound on the layers that it downloads. */
export const PULLS_MAX = 6

/** `PullFailed` says why a pull has failed. Another try may succeed. */
export class PullFailed extends UserError {}

/** `ImageUnavailable` means that the registry has answered, and lacks or denies the image. The client may have it. */
export class ImageUnavailable extends PullFailed {}

/** `PullStalled` means that a pull has stood still, and was ended. */
export class PullStalled extends PullFailed {}

/** `pullFailure` makes an error of Docker's words. @param username that of the cluster's login, if it was used */
export function pullFailure(reference: string, reason: string, username?: string): PullFailed {
  const message = `cannot pull ${reference.split('@')[0]}: ${reason}`
  const login = `fleetctl login ${registryOf(reference)}`
  if (RATE_LIMITED.test(reason))
    return new PullFailed(message, username === undefined ? `try later, or run ${login}` : 'try later')
  if (!DENIED.test(reason) && !UNKNOWN.test(reason)) return new PullFailed(message)
  const hint =
    username === undefined
      ? `check the name; a private image needs ${login}`
      : `check the name, and that ${username} may read it; ${login} replaces that login`
  return new ImageUnavailable(message, hint)
}

/** `isRateLimited` tells whether Docker's words, also within a message of ours, are those of a registry's 429. */
export function isRateLimited(text: string): boolean {
  return RATE_LIMITED.test(text)
}

/** `isTagUnknown` tells the same of a registry that lacks a tag. */
export function isTagUnknown(text: string): boolean {
  return UNKNOWN.test(text)
}

/** `lookupFailure` makes an error of Docker's words about a tag. Root's `docker login` does not count for that request. */
export function lookupFailure(name: string, reason: string): UserError {
  const isRefused = DENIED.test(reason) || UNKNOWN.test(reason)
  const way = isRefused ? `check the tag and fleetctl login ${registryOf(name)}` : 'check the registry'
  return new UserError(reason.slice(0, LOOKUP_REASON_LENGTH_MAX), `${way}, or deploy with --auto-update off`)
}

/** `checkReference` throws a `UserError` unless the text can be an image's name. */
export function checkReference(reference: string): void {
  if (REFERENCE.test(reference)) return
  const quoted = JSON.stringify(printable(reference.slice(0, 100)))
  throw new UserError(`${quoted} is an invalid image name`, 'write it as NAME:TAG')
}

/** `digestIn` reads a line of `docker pull`. An image has a digest for each repository, and this is the pulled one's. */
export function digestIn(line: string): string | undefined {
  return /^Digest: (sha256:[0-9a-f]{64})$/.exec(line)?.[1]
}

/** `pinned` keeps the tag for people to read. Docker goes by the digest alone. */
export function pinned(name: string, digest: string): string {
  return name.includes('@') ? name : `${name}@${digest}`
}
