import { UserError } from '#lib/errors.ts'

/** The notes of a release may take this much of its document, of which machines read 256 KiB in base64. */
export const NOTES_BYTES_MAX = 64 * 1024

/** Returns the notes of a release. @throws UserError when they are too long */
export function checkNotes(notes: string): string {
  const bytes = Buffer.byteLength(JSON.stringify(notes)) - '""'.length
  if (bytes <= NOTES_BYTES_MAX) return notes
  throw new UserError(`the notes take ${bytes} bytes, and may take ${NOTES_BYTES_MAX}`, 'shorten them')
}
