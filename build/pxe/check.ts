import { compileConfig } from '../../daemons/cloudinit/config.ts'
import type { Finding } from '../../daemons/cloudinit/plan/report.ts'
import type { Filled, Template } from './template.ts'

/** The user-data of one machine, as that machine will judge it. */
export interface Checked {
  /** The names to pass to `Template.fill`. */
  asYaml: ReadonlySet<string>
  findings: Finding[]
}

/** Each value that is tried as YAML costs another check of the whole document. */
const TRIES_MAX = 16

/** Fills a template and checks the result, once for all machines that get the same text in a row. */
export class Checker {
  readonly template: Template
  #last: { text: string; findings: Finding[]; notes: Finding[] } | undefined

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
    return { asYaml, findings: [...findings, ...this.#compile(filled).notes, ...own] }
  }

  #compile({ text }: Filled): { findings: Finding[]; notes: Finding[] } {
    if (this.#last?.text !== text) {
      const { findings, notes = [] } = compileConfig(Buffer.from(text), { substitutes: {} })
      this.#last = { text, findings, notes }
    }
    return this.#last
  }
}

function isBetter(these: readonly Finding[], those: readonly Finding[]): boolean {
  const errorsOf = (all: readonly Finding[]): number => all.filter(one => one.severity === 'error').length
  return (errorsOf(these) - errorsOf(those) || these.length - those.length) < 0
}
