// mesh.json in a plan, whichever language wrote it.

import { describeFailure } from '#lib/errors.ts'
import { parseSettings, SETTINGS_FILE, type Settings } from '../../mesh/client.ts'
import type { FileStep, Plan, Step } from './plan.ts'
import { type Finding, findingOf } from './report.ts'

/** A quarter of a secret: a typing mistake may have cut it into pieces. */
const HEX_RUN = /[0-9a-f]{16,}/gi
/** The keys whose values may hold `$private_ipv4` and its like. */
const OF_ADDRESS = /^\S+ invalid (addresses|join|endpoint|allow)\b/

/** `isMeshFile` tells whether a step writes mesh.json. */
export function isMeshFile(step: Step): step is FileStep {
  return step.kind === 'file' && step.path === SETTINGS_FILE
}

/** `hideSecrets` removes all that may be the mesh's secret, or a large part of it. */
export function hideSecrets(text: string): string {
  return text.replaceAll(HEX_RUN, '(hidden)')
}

/** `readMesh` returns the settings that meshd would read, or the line with which it would refuse them. */
export function readMesh(text: string, place: string): Settings | string {
  try {
    return parseSettings(text, place)
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return line
  }
}

/**
 * `checkMeshFiles` checks a mesh.json that a configuration writes as a file. A broken one does not stop the
 * configuration at boot, because the guard then closes its default ports.
 *
 * @param lacksAddresses whether the machine has still to fill in its addresses
 */
export function checkMeshFiles({ steps }: Plan, lacksAddresses: boolean): Finding[] {
  const findings: Finding[] = []
  const files = steps.filter(isMeshFile)
  for (const { content, append, mode = 0o644, origin } of files) {
    if (origin.path === 'coreos.mesh') {
      if (files.length > 1)
        findings.push(findingOf('warning', `mesh replaces the ${SETTINGS_FILE} of write_files`, origin))
      continue
    }
    if ((mode & 0o077) !== 0)
      findings.push(findingOf('warning', `${SETTINGS_FILE} holds a secret: give it the mode 0600`, origin))
    if (content?.kind === 'remote' || append.length > 0) continue
    const read = readMesh(Buffer.from(content?.bytes ?? []).toString(), SETTINGS_FILE)
    if (typeof read === 'string' && !(lacksAddresses && OF_ADDRESS.test(read)))
      findings.push({ ...findingOf('warning', read, origin), isInvalid: true })
  }
  return findings
}
