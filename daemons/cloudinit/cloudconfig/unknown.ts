import { placeOf, replaceEach } from '#lib/text/pieces.ts'
import { shown } from '../source/shown.ts'

export interface Cause {
  message: string
  /** From 1 on. */
  line: number
  /** From 1 on. */
  column: number
}

export const FENCE = /^\s*(```|~~~)/

/** `CAUSES` pairs patterns in user data with advice. The first match is reported. */
const CAUSES: readonly [pattern: RegExp, message: string][] = [
  [/^\s*#[ \t]*cloud-config\\n/i, 'its line breaks are written as \\n: use real line breaks'],
  [
    /^\s*(Content-Type|MIME-Version)[ \t]*:/i,
    'multipart MIME is not supported: pass only the cloud-config part',
  ],
  [FENCE, 'this line is a Markdown code fence: remove both fences'],
  [/^\s*#[ \t]*cloud-config\b/i, 'the first line must be "#cloud-config" and nothing else'],
  [
    /^\s*(#include|#cloud-boothook|#upstart-job|#part-handler|#cloud-config-|## template:)/,
    'this is for cloud-init of other systems: write a cloud-config, or a script that begins with "#!"',
  ],
  [/^\s*<(!doctype|html|\?xml)/i, 'this is a web page: check the URL'],
  [/^\s*(\/\/|\/\*|#).*\n\s*\{/, 'JSON has no comments: remove this line'],
  [/^\s*[{[]/, 'JSON is read as Ignition, and needs "ignition": {"version": …}'],
]
const DEFAULT =
  'must be "#cloud-config" or begin with "#!", or be Ignition (JSON) or Butane (variant: and version:)'
const BASE64 = /^[A-Za-z0-9+/]{16}[A-Za-z0-9+/]*={0,2}$/

/**
 * Names the cause for a text that is not a configuration.
 *
 * @param hasKeys whether it has keys of a cloud-config
 */
export function whyUnknown(text: string, hasKeys: boolean): Cause {
  const blank = /^\s*/.exec(text)![0]
  const at = { line: placeOf(text, blank.length).line, column: 1 }
  const found = CAUSES.find(([pattern]) => pattern.test(text))
  if (found !== undefined) return { message: found[1], ...at }
  if (hasKeys)
    return { message: 'a cloud-config begins with the line "#cloud-config": add it at the top', ...at }
  const inner = unwrapped(text)
  if (inner !== undefined) return { message: `this is '${shown(inner)}' in base64: decode it first`, ...at }
  return { message: DEFAULT, ...at }
}

/** `unwrapped` decodes base64, and returns the first line if it looks like a configuration. */
function unwrapped(text: string): string | undefined {
  const digits = replaceEach(text, /\s+/g, '')
  if (!BASE64.test(digits)) return undefined
  const first = Buffer.from(digits, 'base64').toString('latin1').split('\n', 1)[0]!
  return /^(#|\{)[\x20-\x7e]*$/.test(first) ? first : undefined
}
