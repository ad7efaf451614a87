import { isUtf8 } from 'node:buffer'
import type { Header } from 'tar-stream'

/**
 * `Item` is a file, folder or link of a datum. Linux names are bytes, so `path` and `target` have one character for
 * each byte (`latin1`).
 */
export interface Item {
  path: string
  type: 'file' | 'directory' | 'symlink' | 'link'
  mode: number
  uid: number
  gid: number
  mtime: Date
  size: number
  /** Of a link. A hard link names an earlier path. */
  target: string
}

export interface Trailer {
  /** Of all items and contents, since tar checks only its headers. */
  sha256: string
  skipped: string[]
}

/** `bytewise` turns text into the form of an item's paths. */
export function bytewise(text: string): string {
  return Buffer.from(text).toString('latin1')
}

/** `readable` turns an item's path into text. */
export function readable(path: string): string {
  return Buffer.from(path, 'latin1').toString()
}

/** `fingerprint` returns the text by which an item enters the trailer's hash. */
export function fingerprint({ path, type, mode, uid, gid, size, target }: Item): string {
  return JSON.stringify([path, type, mode, uid, gid, size, target])
}

/** The classic header has six octal digits for an owner. */
const ID_MAX = 0o777777

/** `headerOf` uses pax records for large owners, and for names that are not UTF-8. */
export function headerOf({ path, target, ...item }: Item): Partial<Header> & { name: string } {
  const pax: Record<string, string> = {}
  for (const id of ['uid', 'gid'] as const) if (item[id] > ID_MAX) pax[id] = String(item[id])
  for (const [field, text] of Object.entries({ path, target })) {
    const bytes = Buffer.from(text, 'latin1')
    if (!isUtf8(bytes)) pax[`ORLOP.${field}`] = bytes.toString('hex')
  }
  return {
    ...item,
    name: readable(path),
    ...(target === '' ? {} : { linkname: readable(target) }),
    ...(Object.keys(pax).length > 0 ? { pax } : {}),
  }
}

/** `itemOf` reverses `headerOf`. It returns undefined for a device or any other type. */
export function itemOf(header: Header): Item | undefined {
  const { type, name, linkname, mode, mtime, size } = header
  if (type !== 'file' && type !== 'directory' && type !== 'symlink' && type !== 'link') return undefined
  const pax = (header.pax ?? {}) as Record<string, string | undefined>
  const bytesOf = (hex: string | undefined, text: string): string =>
    hex === undefined ? bytewise(text) : Buffer.from(hex, 'hex').toString('latin1')
  return {
    path: bytesOf(pax['ORLOP.path'], name).replace(/\/$/, ''),
    target: bytesOf(pax['ORLOP.target'], linkname ?? ''),
    type,
    mode: mode & 0o7777,
    uid: Number(pax.uid ?? header.uid),
    gid: Number(pax.gid ?? header.gid),
    mtime,
    size,
  }
}
