import { join, resolve } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { bytesOf, DOWNLOADS, KINDS, parseBound, parseSize, sizesByKind } from '../../cache/evict.ts'
import { Cache, grownCaches } from '../../cache/host/cache.ts'
import { filesBelow, neededTest, type Pruned, pruneCache, surveyCache } from '../../cache/host/prune.ts'
import { neededEntries } from '../../cache/host/users.ts'
import { ARGUMENTS } from '../../vm/machine/host/machine.ts'
import type { Arguments, CliContext, Command } from '../command.ts'
import { formatBytes } from '../terminal.ts'
import { machineNames, machinesFolder } from './machines.ts'

export const cacheCommand: Command = {
  name: 'cache',
  summary: 'show the size of the cache, or free space in it',
  usage: '[show | prune [--max SIZE] [--dry-run]] [--json]',
  flags: {
    max: {
      type: 'string',
      value: 'SIZE',
      help: 'prune: shrink the cache to this size, removing downloads if necessary',
      check: parseSize,
      actions: ['prune'],
    },
    'dry-run': {
      type: 'boolean',
      help: 'prune: only report what would be freed',
      actions: ['prune'],
      isCautious: true,
    },
    json: { type: 'boolean', help: 'print the result as JSON, with sizes in bytes' },
  },
  operands: { min: 0, max: 1 },
  actions: ['show', 'prune'],
  defaultAction: 'show',
  examples: [
    ['npm run orlop -- cache show', 'shows the sizes by kind, and the size limit'],
    ['npm run orlop -- cache prune', 'removes unused entries that can be rebuilt offline'],
    ['npm run orlop -- cache prune --max 2G', 'removes the least recently used entries, downloads last'],
  ],
  async run(parsed, context) {
    const cache = await Cache.open()
    await (parsed.operands[0] === 'prune' ? prune : show)(cache, parsed, context)
    return 0
  },
}

async function show({ root }: Cache, parsed: Arguments, { print, out }: CliContext): Promise<void> {
  const bound = parseBound(process.env.ORLOP_CACHE_MAX)
  const { entries } = surveyCache(root)
  const kinds = sizesByKind(entries)
  const bytes = bytesOf(entries)
  const neededBytes = bytesOf(entries.filter(neededTest(entries, neededEntries(root, await holders()))))
  const outBytes = filesBelow(`${resolve(out)}/`)
    .values()
    .reduce((sum, size) => sum + size, 0)
  const bytesMax = Number.isFinite(bound) ? bound : null
  if (parsed.set('json'))
    return print(
      JSON.stringify({
        folder: root,
        bytes,
        bytesMax,
        neededBytes,
        kinds,
        out: { folder: out, bytes: outBytes },
      }),
    )
  const limit = bytesMax === null ? 'no limit' : `builds keep it below ${formatBytes(bytesMax)}`
  print(`${root}: ${formatBytes(bytes)}; ${limit} (ORLOP_CACHE_MAX)`)
  for (const one of kinds)
    print(`  ${formatBytes(one.bytes).padStart(9)}  ${KINDS[one.kind]} (${one.entries})`)
  if (neededBytes > 0) print(`Machines and running commands need ${formatBytes(neededBytes)} of it.`)
  if (outBytes > 0)
    print(
      `${out}: ${formatBytes(outBytes)}, never pruned. You can delete its images: machines keep their own.`,
    )
}

async function prune(cache: Cache, parsed: Arguments, { print }: CliContext): Promise<void> {
  const max = parsed.text('max')
  const isDryRun = parsed.set('dry-run')
  const pruned = await pruneCache(cache, {
    bytesMax: max === undefined ? 0 : parseSize(max, '--max'),
    keepsDownloads: max === undefined,
    holders: await holders(),
    isDryRun,
  })
  if (parsed.set('json')) return print(JSON.stringify(pruned))
  print(`${isDryRun ? 'Would free' : 'Freed'} ${describePruned(pruned)}.`)
  if (pruned.neededBytes > 0) print(`Machines and running commands need ${formatBytes(pruned.neededBytes)}.`)
  if (max === undefined && (await cache.keys(DOWNLOADS)).length > 0)
    print('Downloaded packages stay, because the mirrors may have dropped them; --max 0 removes them too.')
}

function describePruned({ freedBytes, removedDownloads, bytes }: Pruned): string {
  const downloads = removedDownloads === 0 ? '' : ` (downloaded packages removed: ${removedDownloads})`
  return `${formatBytes(freedBytes)}${downloads}, which leaves ${formatBytes(bytes)}`
}

/** Machines that an older Orlop started are not recorded in the cache, so those of this user are always read. */
async function holders(): Promise<string[]> {
  return (await machineNames()).map(name => join(machinesFolder(), name, ARGUMENTS))
}

/** Keeps the bound after a command that has added to the cache. The command's work is done, so a failure is a note. */
export async function keepCacheBound(progress: Progress): Promise<void> {
  const [cache] = grownCaches
  if (cache === undefined) return
  try {
    const bytesMax = parseBound(process.env.ORLOP_CACHE_MAX)
    if (!Number.isFinite(bytesMax)) return
    const pruned = await pruneCache(cache, { bytesMax, holders: await holders() })
    const bound = `${formatBytes(bytesMax)} (ORLOP_CACHE_MAX)`
    if (pruned.removed > 0) progress.note(`The cache was above ${bound}: freed ${describePruned(pruned)}.`)
    else if (pruned.bytes > bytesMax) progress.note(`The cache stays above ${bound}: all of it is in use.`)
  } catch (error) {
    const reason = describeFailure(error)
    if (reason === undefined) throw error
    progress.note(`The cache was not pruned: ${reason}`)
  }
}
