import { FLATCAR_APP, ORLOP_APP } from '../../omaha/apps.ts'

/** Systems whose machines the server knows. A release for one is never offered to another. */
export type Product = 'orlop' | 'flatcar'

const FLATCAR_GROUP = 'flatcar-'
const GROUP_MAX = 64

/** The system that an application's id stands for, with braces or without. */
export function productOfApp(appId: string): Product | undefined {
  if (appId === ORLOP_APP) return 'orlop'
  const plain = appId.toLowerCase().replace(/^\{(.*)\}$/, '$1')
  if (plain === ORLOP_APP.slice(1, -1)) return 'orlop'
  return plain === FLATCAR_APP.slice(1, -1) ? 'flatcar' : undefined
}

/** The system of a group's machines. */
export function productOfGroup(group: string): Product {
  return group.startsWith(FLATCAR_GROUP) ? 'flatcar' : 'orlop'
}

/** The group of a machine; undefined when its track is the name of another system's group. */
export function groupOf(product: Product, track: string): string | undefined {
  if (product === 'flatcar') return `${FLATCAR_GROUP}${track}`.slice(0, GROUP_MAX)
  return productOfGroup(track) === product ? track : undefined
}
