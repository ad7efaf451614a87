import { canonicalPath } from '../../url.ts'
import { bytesOf, prefixRange } from '../keys.ts'

export interface KeyRange {
  key: Uint8Array
  rangeEnd: Uint8Array
}

/** `pathOf` returns the clean path of a key, without a slash at its end. The root is `''`, as in v2's answers. */
export function pathOf(key: string): string {
  return canonicalPath(key.toWellFormed()).replace(/\/$/, '')
}

/** `fileKey` returns the key of the file at a path. The root is not a file, and v3 has no empty key. */
export function fileKey(path: string): Uint8Array {
  return bytesOf(path || '/')
}

/** `markerKey` returns the empty key that keeps a directory in existence. */
export function markerKey(path: string): Uint8Array {
  return bytesOf(`${path}/`)
}

/** `directoryRange` covers a directory's marker and contents. */
export function directoryRange(path: string): KeyRange {
  return prefixRange(markerKey(path))
}

/** `contentsRange` covers a directory without its marker. */
export function contentsRange(path: string): KeyRange {
  return { ...directoryRange(path), key: bytesOf(`${path}/\0`) }
}

/** `watchedRange` covers a file and a directory of one path. It includes neighbours such as `PATH.old`. */
export function watchedRange(path: string, recursive: boolean): KeyRange {
  const { key, rangeEnd } = contentsRange(path)
  return { key: fileKey(path), rangeEnd: recursive ? rangeEnd : key }
}

/** `isWatched` tells whether a watch of `path` reports a key. Like a listing, it omits hidden names below the path. */
export function isWatched(path: string, recursive: boolean, key: string): boolean {
  if (key === path || key === `${path}/`) return true
  return recursive && key.startsWith(`${path}/`) && !key.includes('/_', path.length)
}

/** `parentsOf` lists the directories above a path, without the root. */
export function parentsOf(path: string): string[] {
  const parents: string[] = []
  for (let end = path.indexOf('/', 1); end > 0; end = path.indexOf('/', end + 1))
    parents.push(path.slice(0, end))
  return parents
}
