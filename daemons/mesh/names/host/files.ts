import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'

/** `textIn` returns `''` for a file that is absent. */
export async function textIn(path: string): Promise<string> {
  return (await readIfThere(path))?.toString() ?? ''
}

/** `putFile` gives a file this text, durably, and makes its folder. It returns whether the text is new. */
export async function putFile(path: string, text: string): Promise<boolean> {
  if ((await readIfThere(path))?.toString() === text) return false
  const made = await mkdir(dirname(path), { recursive: true })
  if (made !== undefined) await syncDirectory(dirname(made))
  await replaceFile(path, text)
  return true
}
