import { stat } from 'node:fs/promises'
import { errorCode } from '../../errors.ts'
import { replaceFile } from '../../host/durable.ts'
import { readBounded } from '../../host/text.ts'
import { isSecret } from '../keys.ts'
import { editLines, readLines } from '../lines.ts'
import { type ConfFile, decodeConf } from '../read.ts'

const BYTES_MAX = 1024 * 1024
const PUBLIC_MODE = 0o644
const OTHERS_READ = 0o004
const OTHERS = 0o007

export interface LoadedConf extends ConfFile {
  bytes: Buffer
  mode: number
}

/**
 * Reads an update.conf, however it was saved. Returns undefined if it does not exist.
 *
 * @param place its name in messages
 */
export async function loadConf(path: string, place: string = path): Promise<LoadedConf | undefined> {
  try {
    const bytes = await readBounded(path, { place, bytesMax: BYTES_MAX })
    const mode = (await stat(path)).mode & 0o777
    const { text, warnings = [] } = decodeConf(bytes, place)
    const isExposed = (mode & OTHERS_READ) !== 0 && hasSecret(text)
    const exposed = isExposed
      ? [`${place} has a secret that every user can read; run chmod 600 ${place}`]
      : []
    return { path: place, text, warnings: [...warnings, ...exposed], bytes, mode }
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
    return undefined
  }
}

/**
 * Sets values in an update.conf, and returns whether it changed. The file keeps its other lines and its mode, except
 * that a secret closes it to other users.
 *
 * @param template the file to start from if there is none at `path`
 */
export async function saveConf(
  path: string,
  values: readonly { name: string; value: string }[],
  template?: string,
): Promise<boolean> {
  const own = await loadConf(path)
  const before = own ?? (template === undefined ? undefined : await loadConf(template))
  const text = editLines(before?.text ?? '', values)
  let mode = own?.mode ?? PUBLIC_MODE
  if ((mode & OTHERS) !== 0 && hasSecret(text)) mode = 0o600
  if (own?.mode === mode && own.bytes.equals(Buffer.from(text))) return false
  await replaceFile(path, text, { mode })
  return true
}

function hasSecret(text: string): boolean {
  return readLines(text).some(one => {
    if (one.key === undefined) return false
    // With --secret-file, the update server's secret is the last part of its address.
    if (one.key === 'SERVER') return /\/\/[^/\s]*@|\/v1\/update\/[^/\s]/.test(one.value)
    return one.key === 'MIRROR' ? /\/\/[^/\s]*@/.test(one.value) : isSecret(one.key) && one.value !== ''
  })
}
