import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { EXTENSION_NAME } from '../../update-engine/extensions/document.ts'
import { NEED } from '../../update-engine/extensions/needs.ts'
import type { ExtensionRequest } from '../deb/extensions.ts'
import { parseStrict } from '../rootfs/strict.ts'

const PACKAGE = /^[a-z0-9][a-z0-9+.-]+$/

/** image/extensions/NAME.json: what an extension is made of. Its own files are in the folder NAME beside it. */
export interface ExtensionRecipe extends ExtensionRequest {
  /** One line for people. */
  summary: string
  /** Units that start with the extension, as a preset would enable them. */
  enable: string[]
  /** Patterns of files that stay out of it. */
  remove: string[]
  /** Files of the image's packages that the image leaves out, and the extension needs. */
  restore: string[]
  /** Programs and modules of the image that it is useless without, such as `program docker`. */
  needs?: string[]
}

/** Parses the recipe of an extension. @throws UserError naming the file and the key */
export function parseExtensionRecipe(text: string, file: string, arch?: Arch): ExtensionRecipe {
  const top = parseStrict(text, file, arch)
  const excluded = top.has('exclude') ? top.object('exclude') : undefined
  const recipe = {
    summary: top.text('summary', /^[^\p{Cc}]{1,120}$/u, 'one line of at most 120 characters'),
    wanted: top.texts('packages'),
    exclude: Object.fromEntries(
      (excluded?.names() ?? []).map(name => [name, excluded!.text(name, /\S/, 'a reason')]),
    ),
    enable: top.patterns('enable', { optional: true }),
    remove: top.patterns('remove', { optional: true }),
    restore: top.texts('restore', { optional: true }),
    needs: top.texts('needs', { optional: true }),
  }
  top.end()
  for (const [key, names] of [
    ['packages', recipe.wanted],
    ['exclude', Object.keys(recipe.exclude)],
  ] as const) {
    const wrong = names.find(name => !PACKAGE.test(name))
    if (wrong !== undefined)
      throw new UserError(`${file}: "${key}": invalid package name ${JSON.stringify(wrong)}`)
  }
  const need = recipe.needs.find(one => !NEED.test(one))
  if (need !== undefined)
    throw new UserError(
      `${file}: "needs": invalid entry ${JSON.stringify(need)}`,
      'write "program NAME" or "module NAME"',
    )
  const both = recipe.wanted.find(name => Object.hasOwn(recipe.exclude, name))
  if (both !== undefined)
    throw new UserError(`${file}: ${both} is in both "packages" and "exclude"`, 'remove one')
  if (recipe.wanted.length === 0) throw new UserError(`${file}: "packages" is empty`)
  return recipe
}

/** Formats a recipe for the packages given on a command line. */
export function formatExtensionRecipe(packages: readonly string[]): string {
  return `${JSON.stringify({ summary: packages.join(', ').slice(0, 120), packages }, undefined, 2)}\n`
}

/** @throws UserError when the name is not valid for an extension */
export function checkExtensionName(name: string): string {
  if (EXTENSION_NAME.test(name)) return name
  throw new UserError(
    `invalid extension name "${name}"`,
    'use lower-case letters, digits and "-", 32 at most',
  )
}
