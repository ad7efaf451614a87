import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

/** Docker checks the grammar. This only keeps a name from being a flag, or from changing the path of a request. */
const REFERENCE = /^(?!.*(\/[./]|\/$))[A-Za-z0-9][\w.:/@-]{0,511}$/

/** `PullFailed` is no reason to give up: the client may have the image. */
export class PullFailed extends UserError {}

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
