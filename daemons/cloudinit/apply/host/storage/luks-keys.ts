import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { LuksStep } from '../../../plan/plan.ts'
import { keyPath } from '../../storage/luks.ts'
import { locate, type Target } from '../machine.ts'

const KEY_BYTES = 32

/** `newKey` returns a random key as text, which a password manager can keep. */
export function newKey(): Buffer {
  return Buffer.from(randomBytes(KEY_BYTES).toString('hex'))
}

/** `storedKey` returns the key that the machine has for a volume, if any. */
export async function storedKey(step: LuksStep, target: Target): Promise<Buffer | undefined> {
  return await readIfThere(locate(target, keyPath(step)))
}

/** `storeKey` writes a key to disk. Another one of that name is set aside: it may be the only key of another disk. */
export async function storeKey(step: LuksStep, key: Uint8Array, target: Target): Promise<void> {
  const path = locate(target, keyPath(step))
  const old = await storedKey(step, target)
  if (old?.equals(key)) return
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await syncDirectory(dirname(dirname(path)))
  if (old !== undefined) {
    const suffix = `~${randomBytes(4).toString('hex')}`
    await rename(path, path + suffix)
    target.log(`the earlier key of ${step.name} is now ${keyPath(step)}${suffix}`)
  }
  await replaceFile(path, key, { mode: 0o400 })
}

/** `dropKey` removes the stored key. */
export async function dropKey(step: LuksStep, target: Target): Promise<void> {
  const path = locate(target, keyPath(step))
  await rm(path)
  await syncDirectory(dirname(path))
}

/** `withKeyFile` lends a key to programs as a file in memory that only root can reach. */
export async function withKeyFile<T>(
  key: Uint8Array,
  target: Target,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(locate(target, '/run/orlop/key-'))
  try {
    await writeFile(join(folder, 'key'), key, { mode: 0o400 })
    return await use(join(folder, 'key'))
  } finally {
    await rm(folder, { recursive: true })
  }
}
