import { volumeOf } from '#lib/apps/archive/manifest.ts'
import { dataFolder } from '#lib/apps/names.ts'
import { isWithin, overlaps } from '#lib/apps/translate/paths.ts'

interface Evidence {
  /** The app that a volume's label names. */
  label: string | undefined
  /** These two are lists of the app's ledger, and empty if that is lost. */
  created: readonly string[]
  external: readonly string[]
  /** The keys in the ledgers of all other apps. */
  others: readonly string[]
}

/** `judgeDeletion` lets `--delete-data` delete only data that is proved to be this app's alone. */
export function judgeDeletion(
  app: string,
  key: string,
  { label, created, external, others }: Evidence,
): { kind: 'delete' } | { kind: 'keep'; why: string } {
  if (others.some(other => overlaps(other, key))) return { kind: 'keep', why: 'another app uses it' }
  const isOwn =
    volumeOf(key) === undefined
      ? created.includes(key) || isWithin(key, dataFolder(app))
      : !external.includes(key) && (label === undefined ? created.includes(key) : label === app)
  return isOwn ? { kind: 'delete' } : { kind: 'keep', why: 'it was not made for this app' }
}
