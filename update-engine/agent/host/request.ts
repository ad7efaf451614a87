import type { Message } from '#lib/dbus/types.ts'
import type { Request } from './engine.ts'

const SWITCHES = ['allow-downgrade', 'retry']
const OPTIONS = ['from', 'target', ...SWITCHES]

/** `readRequest` parses the options of `AttemptUpdateWith`, which only root may call, or says why they are invalid. */
export function readRequest({ signature, body }: Message): Request | string {
  if (signature !== 'a{ss}') return 'expected a dictionary of strings'
  const words = new Map<string, string>()
  for (const [name, value] of body[0] as [string, string][]) {
    if (!OPTIONS.includes(name)) return `unknown option "${name}": expected ${OPTIONS.join(', ')}`
    if (words.has(name)) return `${name} is given twice`
    if (value === '') return `${name} is empty`
    if (SWITCHES.includes(name) && value !== 'true' && value !== 'false')
      return `${name} must be true or false`
    words.set(name, value)
  }
  return {
    isOnDemand: true,
    allowsDowngrade: words.get('allow-downgrade') === 'true',
    retries: words.get('retry') === 'true',
    from: words.get('from'),
    target: words.get('target'),
  }
}
