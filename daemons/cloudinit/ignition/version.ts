import type { View } from '../cloudconfig/view.ts'
import type { Origin } from '../plan/plan.ts'
import type { Language } from './keys.ts'

type Version = readonly [major: number, minor: number]

/** The newest supported version. Earlier ones with the same major version are supported too. */
const NEWEST: Version = [3, 6]
/** The newest of the older language, which is translated. */
const OLD: Version = [2, 4]
/** Each variant of Butane with its newest supported version. */
const VARIANTS: Readonly<Record<string, Version>> = {
  flatcar: [1, 2],
  fcos: [1, 7],
  orlop: [1, 0],
}

const VERSION_1 = 'ignitionVersion'

/** The first number of the version of Ignition that is translated. */
export const OLD_MAJOR = OLD[0]

/** `isVersion1` tells whether a document is of the first version, which had the number in a place of its own. */
export function isVersion1(config: View): boolean {
  return config.has(VERSION_1) && !config.map('ignition').has('version')
}

/** `whyNoVersion` says why a document's version is unsupported and suggests one; undefined if it is supported. */
export function whyNoVersion(
  config: View,
  language: Language,
): { message: string; origin: Origin } | undefined {
  const ignition = config.map('ignition')
  if (isVersion1(config)) {
    const message = `version 1 is not supported: write "ignition": {"version": "${textOf(NEWEST)}"}, and use its keys`
    return { message, origin: config.at(VERSION_1) }
  }
  const holder = language === 'ignition' ? ignition : config
  const origin = holder.at('version')
  const variant = config.text('variant')?.toLowerCase() ?? ''
  const own = Object.hasOwn(VARIANTS, variant) ? VARIANTS[variant] : undefined
  if (language === 'butane' && own === undefined) {
    const message = `variant '${variant}' must be one of ${Object.keys(VARIANTS).join(', ')}`
    return { message, origin: config.at('variant') }
  }
  const text = holder.text('version') ?? ''
  const [, major, minor] = /^(\d+)\.(\d+)\.\d+(-.*)?$/.exec(text)?.map(Number) ?? []
  const newest = own ?? (major === OLD_MAJOR ? OLD : NEWEST)
  if (major === undefined || minor === undefined) {
    const message = text === '' ? 'a version is missing' : `version '${text}' must be like ${textOf(newest)}`
    return { message: text === '' ? `${message}, such as ${textOf(newest)}` : message, origin }
  }
  if (major === newest[0] && minor <= newest[1]) return undefined
  const range = `only ${newest[0]}.0.0 to ${textOf(newest)}`
  const isNewer = major === newest[0]
  const hint = isNewer ? `: write ${textOf(newest)}, if it uses no newer feature` : ''
  return { message: `version ${text} is not supported, ${range}${hint}`, origin }
}

function textOf([major, minor]: Version): string {
  return `${major}.${minor}.0`
}
