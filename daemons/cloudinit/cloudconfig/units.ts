import type { CommandStep, Origin, UnitStep, Verb } from '../plan/plan.ts'
import { shown } from '../source/shown.ts'
import type { Findings } from './findings.ts'
import { whyGone } from './retired-units.ts'
import { checkUnitFile, hasInstall, withoutInclude } from './unitfile.ts'
import type { View } from './view.ts'

export interface UnitSteps {
  units: UnitStep[]
  commands: CommandStep[]
}

const SUFFIX =
  /\.(service|socket|device|mount|automount|swap|target|path|timer|slice|scope|network|netdev|link)$/
const NETWORK_SUFFIX = /\.(network|netdev|link)$/
const NAME = /^[A-Za-z0-9:_.\\-]+(@[A-Za-z0-9:_.\\-]*)?$/
/** systemd's limit on unit names (UNIT_NAME_MAX). */
const NAME_LENGTH_MAX = 255
const TEMPLATE = /@\.[a-z]+$/
const DROP_IN = /^[^/]+\.conf$/
/** The drop-in for the text that followed an `.include`. Other drop-ins override it. */
const INCLUDE_DROP_IN = '00-include.conf'

/** The steps of `coreos.units`, in its order. */
export function compileUnits(units: readonly View[], findings: Findings): UnitSteps {
  const steps: UnitSteps = { units: [], commands: [] }
  const names = new Map<string, Origin>()
  for (const unit of units) {
    const name = nameOf(unit, findings)
    if (name === undefined) continue
    const before = names.get(name)
    if (before !== undefined)
      findings.warning(unit.at('name'), `unit ${name} is already defined in line ${before.line}`)
    names.set(name, before ?? unit.at('name'))
    checkContent(unit, name, findings)
    // A unit that neither the image nor the configuration supplies cannot take commands.
    const gone = unit.has('content') ? undefined : whyGone(name)
    if (gone !== undefined) findings.warning(unit.at('name'), `${name}: ${gone}`)
    steps.units.push(compileUnit(unit, name, gone === undefined))
    const command = unit.word('command')
    if (command === undefined || gone !== undefined) continue
    if (TEMPLATE.test(name))
      findings.warning(unit.at('command'), `${name} is a template: name an instance to ${command}`)
    steps.commands.push({ kind: 'command', unit: name, verb: command as Verb, origin: unit.at('command') })
  }
  return steps
}

function nameOf(unit: View, findings: Findings): string | undefined {
  const name = unit.line('name')
  if (name === undefined) {
    findings.error(unit.origin, 'a unit needs a name')
    return undefined
  }
  const isName = SUFFIX.test(name) && NAME.test(name.replace(SUFFIX, '')) && name.length <= NAME_LENGTH_MAX
  if (!isName)
    findings.error(
      unit.at('name'),
      `invalid unit name '${shown(name)}': expected a name such as hello.service`,
    )
  return name
}

function compileUnit(unit: View, name: string, isThere: boolean): UnitStep {
  const text = unit.text('content')
  const included = text === undefined ? undefined : withoutInclude(text, name)
  const content = included === undefined ? text : undefined
  const runtime = unit.flag('runtime') === true
  // A mask in /run is removed when it is no longer requested, as in the original.
  const mask = unit.flag('mask') === true ? true : runtime && text === undefined ? false : undefined
  return {
    kind: 'unit',
    name,
    runtime,
    content,
    dropIns: [
      ...(included === undefined ? [] : [{ name: INCLUDE_DROP_IN, content: included }]),
      ...unit
        .maps('drop_ins')
        .map(dropIn => ({ name: dropIn.line('name') ?? '', content: dropIn.text('content') ?? '' })),
    ],
    mask,
    ...(unit.flag('enable') === true && isThere && !NETWORK_SUFFIX.test(name) ? { enable: true } : {}),
    origin: unit.at('name'),
  }
}

function checkContent(unit: View, name: string, findings: Findings): void {
  checkFile(unit, name, true, findings)
  const dropIns = new Set<string>()
  for (const dropIn of unit.maps('drop_ins')) {
    const file = dropIn.line('name') ?? ''
    if (!DROP_IN.test(file))
      findings.error(dropIn.at('name'), 'a drop-in needs a file name that ends in .conf')
    if (dropIns.has(file)) findings.error(dropIn.at('name'), `${name} has a drop-in ${shown(file)} already`)
    dropIns.add(file)
    checkFile(dropIn, name, false, findings)
  }
  if (unit.flag('enable') !== true) return
  const texts = [unit, ...unit.maps('drop_ins')].map(part => part.text('content') ?? '')
  if (NETWORK_SUFFIX.test(name))
    findings.warning(
      unit.at('enable'),
      `${name}: enable does nothing, systemd-networkd reads all of its files`,
    )
  else if (unit.has('content') && !texts.some(hasInstall))
    findings.warning(unit.at('enable'), `${name}: enable does nothing without an [Install] section`)
}

/** Lines within a literal block (`|`) are lines of the document; of other texts only the beginning is known. */
function checkFile(holder: View, unit: string, whole: boolean, findings: Findings): void {
  const content = holder.scalar('content')
  if (content === undefined) return
  const { block, origin } = content
  for (const { line, column, message } of checkUnitFile(content.text, unit, whole)) {
    const place = block && { line: block.line + line - 1, column: block.column + column - 1 }
    findings.warning({ ...origin, ...place }, message)
  }
}
