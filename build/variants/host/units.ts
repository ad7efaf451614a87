import { UserError } from '#lib/errors.ts'
import { dropInTexts, enabledUnits } from '../../rootfs/host/presets.ts'
import { readText } from '../../rootfs/host/read-content.ts'
import type { Maker } from '../../rootfs/put.ts'
import { nearestOf } from '../../rootfs/strict.ts'
import { nameOf, type Tree } from '../../rootfs/tree.ts'
import { parseUnit } from '../../rootfs/unitfile.ts'
import { type Tolerate, warnOrThrow } from '../../tolerance.ts'
import type { Variant } from '../variant.ts'

const FOLDERS = ['etc/systemd/system', 'usr/lib/systemd/system']
/** This preset sorts before the image's, since the first line that matches a unit decides. */
const PRESET = 'usr/lib/systemd/system-preset/10-variant.preset'
/** The keys that name units without which a unit cannot start. */
const NEEDS = ['Requires', 'Requisite', 'BindsTo']

/**
 * Takes the units that a variant drops out of the tree, and says what starts in it.
 *
 * @throws UserError for a unit that is not there, or that another one needs
 */
export function changeUnits(maker: Maker, { drop, add }: Variant, tolerate?: Tolerate): void {
  const { tree } = maker
  const known = [...unitNames(tree), ...enabledUnits(tree)]
  for (const choice of [...drop.units, ...add.units])
    for (const name of choice.names) {
      if (known.includes(name)) continue
      const nearest = nearestOf(name, known)
      warnOrThrow(
        drop.units.includes(choice) ? tolerate : undefined,
        'files',
        `${choice.place}: the image has no unit ${name}`,
        nearest ? `did you mean ${nearest}?` : '',
      )
    }
  for (const { names } of drop.units)
    for (const name of names)
      for (const folder of FOLDERS)
        for (const path of [name, `${name}.d`, `*.{wants,requires}/${name}`])
          tree.removeGlob(`${folder}/${path}`)
  for (const { names, place } of drop.units) for (const name of names) checkUnneeded(tree, name, place)
  const lines = [
    ...drop.units.flatMap(({ names }) => names.map(name => `disable ${name}\n`)),
    ...add.units.flatMap(({ names }) => names.map(name => `enable ${name}\n`)),
  ]
  if (lines.length > 0) maker.file(PRESET, lines.join(''))
}

function unitNames(tree: Tree): string[] {
  return FOLDERS.flatMap(folder => tree.children(folder))
    .filter(entry => entry.type !== 'directory')
    .map(entry => nameOf(entry.path))
}

function checkUnneeded(tree: Tree, dropped: string, place: string): void {
  for (const folder of FOLDERS)
    for (const entry of tree.children(folder)) {
      if (entry.type !== 'file') continue
      const unit = parseUnit(readText(entry.content), ...dropInTexts(tree, nameOf(entry.path)))
      if (NEEDS.some(key => unit.words('Unit', key).includes(dropped)))
        throw new UserError(
          `${place}: ${dropped} is needed by ${nameOf(entry.path)}`,
          'drop that too, or keep both',
        )
    }
}
