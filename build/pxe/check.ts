import { compileConfig } from '../../daemons/cloudinit/config.ts'
import type { Finding } from '../../daemons/cloudinit/plan/report.ts'
import { fillSecret } from '../vm/cluster/mesh.ts'
import type { Filled, Template } from './template.ts'

/** The user-data of one machine, as that machine will judge it. */
export interface Checked {
  /** The names to pass to `Template.fill`. */
  asYaml: ReadonlySet<string>
  findings: Finding[]
  needsSecret: boolean
}

/** Each value that is tried as YAML costs another check of the whole document. */
const TRIES_MAX = 16
/** Stands in for the secret, which the server fills in for each request. */
const SOME_SECRET = '0'.repeat(64)

interface Compiled {
  text: string
  findings: Finding[]
  notes: Finding[]
  needsSecret: boolean
}

/** Fills a template and checks the result, once for all machines that get the same text in a row. */
export class Checker {
  readonly template: Template
  #last: Compiled | undefined

  constructor(template: Template) {
    this.template = template
  }

  /**
   * A value is text, unless the document is wrong with text at that place and right with the value as YAML, as in
   * `ssh_authorized_keys: {{keys}}`.
   *
   * @throws UserError as `Template.fill` does
   */
  check(values: ReadonlyMap<string, string>): Checked {
    let asYaml = new Set<string>()
    let filled = this.template.fill(values)
    let findings = this.#compile(filled).findings
    for (const name of [...filled.ambiguous].slice(0, TRIES_MAX)) {
      if (findings.length === 0) break
      const names = new Set([...asYaml, name])
      const other = this.template.fill(values, names)
      const others = this.#compile(other).findings
      if (isBetter(others, findings)) [asYaml, filled, findings] = [names, other, others]
    }
    const own = filled.warnings.map((one): Finding => ({ severity: 'warning', path: '', column: 0, ...one }))
    const { notes, needsSecret } = this.#compile(filled)
    return { asYaml, findings: [...findings, ...notes, ...own], needsSecret }
  }

  #compile({ text }: Filled): Compiled {
    if (this.#last?.text !== text) {
      const whole = fillSecret(text, SOME_SECRET)
      const { findings, notes = [] } = compileConfig(Buffer.from(whole), { substitutes: {} })
      this.#last = { text, findings, notes, needsSecret: whole !== text }
    }
    return this.#last
  }
}

function isBetter(these: readonly Finding[], those: readonly Finding[]): boolean {
  const errorsOf = (all: readonly Finding[]): number => all.filter(one => one.severity === 'error').length
  return (errorsOf(these) - errorsOf(those) || these.length - those.length) < 0
}
