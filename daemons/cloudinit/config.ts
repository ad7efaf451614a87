import type { Locals } from './butane/local.ts'
import {
  type CloudConfigOptions,
  type CompiledCloudConfig,
  compileCloudConfig,
} from './cloudconfig/compile.ts'
import { sniff } from './cloudconfig/format.ts'
import { boundFindings, FINDINGS_MAX } from './cloudconfig/render.ts'
import { compileScript } from './cloudconfig/script.ts'
import { missingFinding, substitute } from './cloudconfig/substitute.ts'
import { compileIgnition, type Reference } from './ignition/compile.ts'
import { checkMeshFiles, hideSecrets } from './plan/mesh.ts'
import { checkMounts } from './plan/mounts.ts'
import { whyNowhere } from './plan/places.ts'
import type { Plan } from './plan/plan.ts'
import type { Finding, Format } from './plan/report.ts'
import { checkSshdConfig } from './plan/sshd.ts'
import { checkSysexts } from './plan/sysext.ts'
import { inOneLine } from './source/shown.ts'

export interface Compiled extends Pick<CompiledCloudConfig, 'keyHolders' | 'preservesHostname'> {
  format: Format
  plan: Plan
  findings: Finding[]
  /** Values that are valid and have no effect, such as empty ones. They are shown, and fail no validation. */
  notes?: Finding[]
  /** Apply the configuration at the first boot only. */
  once: boolean
  /** Further configurations that it consists of (Ignition's merge and replace). */
  references: Reference[]
}

/** `Beside` holds the parts of a configuration that lie outside its own text. */
export interface Beside {
  /** Further configurations, by their URL. */
  fetched?: ReadonlyMap<string, Uint8Array>
  /** Files that a Butane configuration may name; without, it is an error to name any. */
  locals?: Locals | undefined
}

const ADDRESS = /\$(private|public)_ipv4/

/** Reads a configuration in any of the languages: an empty one has an empty plan, one of no language an error. */
export function compileConfig(bytes: Uint8Array, options: CloudConfigOptions, beside: Beside = {}): Compiled {
  const sniffed = sniff(bytes)
  const compiled = compile(sniffed, options, beside)
  const isOnMachine = options.tellMissing === true
  const all = [
    ...compiled.findings,
    ...placesOf(compiled.plan),
    ...checkSshdConfig(compiled.plan),
    ...checkSysexts(compiled.plan),
    ...checkMounts(compiled.plan, isOnMachine),
    ...checkMeshFiles(compiled.plan, !isOnMachine && ADDRESS.test(sniffed.text)),
  ]
  const kept = all.length > FINDINGS_MAX ? boundFindings(all) : all
  // After a typing mistake the secret may be a key or part of any value, which messages quote.
  const hide = /mesh|secret/i.test(sniffed.text) ? hideSecrets : (text: string) => text
  const safe = (one: Finding) => ({ ...one, message: inOneLine(hide(one.message)), path: hide(one.path) })
  return { ...compiled, findings: kept.map(safe), ...(compiled.notes && { notes: compiled.notes.map(safe) }) }
}

/** `placesOf` warns of paths that cannot be written, for every language. */
function placesOf({ steps }: Plan): Finding[] {
  return steps.flatMap((step): Finding[] => {
    const isNode = step.kind === 'file' || step.kind === 'directory' || step.kind === 'link'
    const message = isNode ? whyNowhere(step.path) : undefined
    return message === undefined ? [] : [{ severity: 'warning', message, ...step.origin }]
  })
}

function compile(
  { format, text, isLatin1, problem, findings }: ReturnType<typeof sniff>,
  options: CloudConfigOptions,
  { fetched = new Map(), locals }: Beside,
): Compiled {
  const nothing = { format, plan: { steps: [] }, findings, once: false, references: [] }
  const { substitutes } = options
  switch (format) {
    case 'empty':
      return nothing
    case 'script': {
      const step = compileScript(text, substitutes, isLatin1 ? 'latin1' : 'utf8')
      return { ...nothing, plan: { steps: [step] } }
    }
    case 'cloud-config': {
      const compiled = compileCloudConfig(text, options)
      return { ...nothing, ...compiled, findings: [...findings, ...compiled.findings] }
    }
    case 'ignition':
    case 'butane':
    case 'container-linux': {
      const { text: filled, missing, isEdited } = substitute(text, substitutes)
      if (options.tellMissing === true) findings.push(...missing.map(missingFinding))
      const compiled = compileIgnition(filled, format, fetched, locals, substitutes)
      const notes = (compiled.notes ?? []).filter(({ line }) => !isEdited(line))
      return { ...nothing, ...compiled, findings: [...findings, ...compiled.findings], notes, once: true }
    }
    case 'unknown':
      return { ...nothing, findings: [{ severity: 'error', path: '', ...problem! }] }
  }
}
