import { fieldsIn, jsonIn } from '#lib/object.ts'
import type { Founder, Origin } from './plan.ts'

/** The file that keeps an origin, in the folder of the member. */
export const ORIGIN_FILE = 'origin.json'

const ID = /^[1-9a-f][0-9a-f]{0,15}$/

/** `encodeOrigin` serializes an origin for `ORIGIN_FILE`. */
export function encodeOrigin(origin: Origin): string {
  return `${JSON.stringify(origin, undefined, 2)}\n`
}

/** `decodeOrigin` parses what `encodeOrigin` writes; undefined for anything else. */
export function decodeOrigin(text: string): Origin | undefined {
  const value = jsonIn(text)
  if (typeof value !== 'object' || value === null) return undefined
  const { id, clusterId, founders, peers } = value as Record<string, unknown>
  if (!isId(id) || !isId(clusterId) || !isFounders(founders) || !isFounders(peers)) return undefined
  return { id, clusterId, founders, peers }
}

/** The file of a proxy, as the original writes it. */
export function encodeProxyCluster(peerUrls: readonly string[]): string {
  return JSON.stringify({ PeerURLs: peerUrls })
}

/** `decodeProxyCluster` parses what `encodeProxyCluster` or the original writes; undefined for anything else. */
export function decodeProxyCluster(text: string): string[] | undefined {
  const { PeerURLs: urls } = fieldsIn(text)
  return isTexts(urls) ? urls : undefined
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && ID.test(value)
}

function isFounders(value: unknown): value is Founder[] {
  return (
    Array.isArray(value) &&
    value.every((item: unknown) => {
      if (typeof item !== 'object' || item === null) return false
      const { id, name, peerUrls } = item as Record<string, unknown>
      return isId(id) && typeof name === 'string' && isTexts(peerUrls)
    })
  )
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(item => typeof item === 'string')
}
