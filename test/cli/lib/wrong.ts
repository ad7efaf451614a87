import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'

/** Values of a JSON file as far as these tests touch them. */
// biome-ignore lint/suspicious/noExplicitAny: they are changed into what the types forbid
type Json = any

export type Wrong =
  | { file: string; edit: (value: Json) => void }
  | { file: string; replace: (text: string) => string }
  | { file: string; remove: true }

/** `breakFile` damages a file of a checkout until the test ends. */
export async function breakFile(t: Test, checkout: string, wrong: Wrong): Promise<void> {
  const path = join(checkout, wrong.file)
  const right = await readFile(path, 'utf8')
  t.teardown(() => writeFile(path, right))
  if ('remove' in wrong) return await rm(path)
  let text: string
  if ('replace' in wrong) text = wrong.replace(right)
  else {
    const value: Json = JSON.parse(right)
    wrong.edit(value)
    text = JSON.stringify(value, null, 2)
  }
  if (text === right) throw new Error(`${path} holds nothing to break here`)
  await writeFile(path, text)
}
