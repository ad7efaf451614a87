import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Listed } from './listed.ts'
import type { Proofs } from './proofs.ts'
import { lookUp } from './table.ts'

/** A test file. */
export interface TestFile {
  /** In the repository. */
  path: string
  /** `listed` is the file's line in the table. It is undefined for a unit test, which needs nothing but this checkout. */
  listed: Listed | undefined
  /** Its usual time at pace 1: that of its last whole pass, or else the table's estimate. */
  seconds: number
}

export type Tier = Listed['tier'] | 'unit'

/** `tierOf` tells which command runs a file. */
export function tierOf({ listed }: TestFile): Tier {
  return listed?.tier ?? 'unit'
}

/** `FOLDERS` says where tests are looked for. */
const FOLDERS = ['build', 'daemons', 'update-engine', 'test']

/** Every `*.test.ts` of the repository, sorted by its path. */
export async function findTests(root: string, proofs: Proofs = {}): Promise<TestFile[]> {
  const found: TestFile[] = []
  for (const folder of FOLDERS) {
    for (const path of await readdir(join(root, folder), { recursive: true }).catch(() => [])) {
      if (path.endsWith('.test.ts') && !path.includes('node_modules'))
        found.push(describe(`${folder}/${path}`, proofs))
    }
  }
  return found.toSorted((a, b) => (a.path < b.path ? -1 : 1))
}

/** A test file by its path. */
export function describe(path: string, proofs: Proofs = {}): TestFile {
  const listed = lookUp(path)
  const passed = proofs[path]?.passed
  return { path, listed, seconds: passed ? passed.seconds / passed.pace : (listed?.seconds ?? 1) }
}

/** Keeps the files whose path contains one of the words; all when there are none. */
export function selectTests(files: readonly TestFile[], words: readonly string[]): TestFile[] {
  return files.filter(({ path }) => words.length === 0 || words.some(word => path.includes(word)))
}
