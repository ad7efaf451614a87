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
import { checkMounts } from './plan/mounts.ts'
import { whyNowhere } from './plan/places.ts'
import type { Plan } from './plan/plan.ts'
import type { Finding, Format } from './plan/report.ts'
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

/** Reads a configuration in any of the languages: an empty one has an empty plan, one of no language an error. */
export function compileConfig(bytes: Uint8Array, options: CloudConfigOptions, beside: Beside = {}): Compiled {
  const compiled = compile(bytes, options, beside)
  const all = [
    ...compiled.findings,
    ...placesOf(compiled.plan),
    ...checkMounts(compiled.plan, options.tellMissing === true),
  ]
  const kept = all.length > FINDINGS_MAX ? boundFindings(all) : all
  return { ...compiled, findings: kept.map(finding => ({ ...finding, message: inOneLine(finding.message) })) }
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
  bytes: Uint8Array,
  options: CloudConfigOptions,
  { fetched = new Map(), locals }: Beside,
): Compiled {
  const { format, text, isLatin1, problem, findings } = sniff(bytes)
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
