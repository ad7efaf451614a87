import { mkdir, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { readText } from '../apply/host/machine.ts'
import type { Part } from './reader.ts'

/** The digests of the configurations that the local stage of this boot has applied, one a line. */
const APPLIED = '/run/orlop/cloudinit-applied'

/** Notes what the local stage has applied. */
export async function noteApplied(parts: readonly Part[]): Promise<void> {
  await mkdir(dirname(APPLIED), { recursive: true })
  await writeFile(APPLIED, parts.map(({ digest }) => `${digest}\n`).join(''), { mode: 0o600 })
}

/**
 * In a cloud, the network stage applies a local configuration again, so that it overrides the cloud's metadata.
 * `withoutRepeats` keeps its commands and its script from running twice.
 */
export async function withoutRepeats(parts: readonly Part[]): Promise<Part[]> {
  const digests = (await readText(APPLIED))?.split('\n') ?? []
  // The units of scripts are numbered by their order, so a second script would take the name of the first.
  const hasNewScript = parts.some(({ digest, format }) => format === 'script' && !digests.includes(digest))
  return parts.map(part => {
    const steps = part.plan.steps.filter(
      ({ kind }) => kind !== 'command' && (kind !== 'script' || hasNewScript),
    )
    return digests.includes(part.digest) ? { ...part, plan: { steps } } : part
  })
}
