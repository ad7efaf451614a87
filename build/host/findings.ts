import { sortFindings } from '../../daemons/cloudinit/cloudconfig/render.ts'
import { readSettings } from '../../daemons/cloudinit/cloudinit-flags.ts'
import { Reader } from '../../daemons/cloudinit/host/reader.ts'
import { NO_METADATA } from '../../daemons/cloudinit/metadata/metadata.ts'
import type { Finding, Format } from '../../daemons/cloudinit/plan/report.ts'

export interface Findings {
  format: Format
  findings: Finding[]
  /** Keys that are valid and have no effect. */
  notes: Finding[]
}

/**
 * `readFindings` checks user-data with the reader of `coreos-cloudinit --validate`, so that host and machine cannot
 * disagree.
 *
 * @param filesFolder has the local files that a Butane config names
 */
export async function readFindings(userData: Uint8Array, place: string, filesFolder = ''): Promise<Findings> {
  const call = readSettings(['--validate', `--files-dir=${filesFolder}`])
  if (call.kind !== 'run') throw new Error(`--validate was read as ${call.kind}`)
  const found = { source: 'flag' as const, place, userData, metadata: NO_METADATA, networkFiles: [] }
  const {
    format,
    findings,
    notes = [],
  } = await new Reader(call.settings, () => undefined).read(found, NO_METADATA)
  return { format, findings: sortFindings(findings), notes }
}
