import type { ModuleRule, ModuleRules } from '../kernel/rules.ts'
import type { Recipe } from '../rootfs/recipe.ts'
import type { Choice, Variant } from './variant.ts'

/** The recipe of a variant: slots, sizes and names of files stay, so that machines can go from one to the other. */
export function variantRecipe(recipe: Recipe, { name, special }: Variant): Recipe {
  const own = recipe.erofs.special.map(rule => ({ ...rule, optional: true }))
  return { ...recipe, name, erofs: { ...recipe.erofs, special: [...special, ...own] } }
}

/** The modules of a variant, in the image and in the initrd. */
export function variantModules(rules: ModuleRules, variant: Variant): ModuleRules {
  const { add, drop } = variant
  const early = (add.initrd ?? []).map(ruleOf)
  const modules = {
    image: [...rules.image, ...add.modules.map(ruleOf), ...early],
    initrd: [...rules.initrd, ...early],
    drop: drop.modules,
    ...(rules.essential && { essential: rules.essential }),
  }
  // The build of the default image detects the stale ones among its waivers.
  const inherited = (rules.waivedFirmware ?? []).map(waiver => ({ ...waiver, isOptional: true }))
  const waivedFirmware = [...inherited, ...(variant.waivedFirmware ?? [])]
  return waivedFirmware.length === 0 ? modules : { ...modules, waivedFirmware }
}

function ruleOf({ why, names, place }: Choice): ModuleRule {
  return { why, modules: names, except: [], place }
}
