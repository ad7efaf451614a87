// The two spellings of a schedule: docs/jobs.md, "Schedules".

import { isZone, timeAfter } from '../jobs/times.ts'
import type { Schedule } from '../revision.ts'
import { type Field, isMapping, own } from './field.ts'

const CRON_LENGTH_MAX = 400
const EXAMPLE = 'Write minute, hour, day of the month, month and day of the week, such as "0 2 * * *"'
const SHORTCUTS: Readonly<Record<string, string>> = {
  '@hourly': '0 * * * *',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@weekly': '0 0 * * 0',
  '@monthly': '0 0 1 * *',
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
}
const FIELDS = [
  { name: 'minute', first: 0, last: 59, words: [] },
  { name: 'hour', first: 0, last: 23, words: [] },
  { name: 'day of the month', first: 1, last: 31, words: [] },
  { name: 'month', first: 1, last: 12, words: 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ') },
  { name: 'day of the week', first: 0, last: 7, words: 'sun mon tue wed thu fri sat'.split(' ') },
] as const
const ITEM = /^(?:\*|(\d{1,2})(?:-(\d{1,2}))?)(?:\/(\d{1,2}))?$/

/** `readSchedule` reads an entry of `triggers.schedule`. As in Compose, its expression has five fields of numbers. */
export function readSchedule(entry: Field): Schedule | undefined {
  const isLong = isMapping(entry.value)
  const field = isLong ? entry.allow('cron', 'timezone', 'concurrency', 'missed_fires').get('cron') : entry
  const choice = <T extends string>(key: string, ...words: [T, T]): T => {
    const word = (isLong && entry.get(key).text()) || words[0]
    if (!words.includes(word as T))
      entry.get(key).refuse(`it can only be ${words.join(' or ')}`, 'Correct it')
    return word as T
  }
  const rules = {
    concurrency: choice('concurrency', 'forbid', 'queue'),
    missedFires: choice('missed_fires', 'one', 'skip'),
  }
  const zone = isLong ? zoneOf(entry.get('timezone').text(), entry.get('timezone')) : 'UTC'
  const words = field.text().trim().split(/\s+/)
  const cron = cronOf(words, field)
  if (cron === undefined) return undefined
  if (words.length === 5 && !/[a-z?]/i.test(words.join(''))) return { cron, zone, ...rules }
  field.refuse('Compose takes only five fields of numbers here', `Write "${cron}"`)
  return undefined
}

/** `readLabelSchedule` reads swarm-cronjob's label, which may begin with a zone, and have seconds, names or a shortcut. */
export function readLabelSchedule(field: Field): Schedule | undefined {
  const words = field.text().trim().split(/\s+/)
  const named = /^(?:CRON_)?TZ=(.*)/.exec(words[0]!)?.[1]
  const zone = zoneOf(named ?? '', field)
  const cron = cronOf(named === undefined ? words : words.slice(1), field)
  return cron === undefined ? undefined : { cron, zone, concurrency: 'forbid', missedFires: 'one' }
}

function zoneOf(name: string, field: Field): string {
  if (name === '' || isZone(name)) return name || 'UTC'
  field.refuse(`${JSON.stringify(name)} is not a time zone`, 'Use an IANA name, such as Europe/Berlin')
  return 'UTC'
}

/** `cronOf` returns five fields of numbers. croner also takes years, dates and letters, which no cron of ours has. */
function cronOf(given: readonly string[], field: Field): string | undefined {
  const refuse = (why: string, wayOut = EXAMPLE): undefined => void field.refuse(why, wayOut)
  const [first = ''] = given
  if (first === '@every')
    return refuse(
      '@every has no fixed times, so they could not be run just once',
      'Write such as "*/15 * * * *"',
    )
  if (/^(CRON_)?TZ=/.test(first)) return refuse('it begins with a time zone', 'Give that as timezone:')
  const words = (given.length === 1 && own(SHORTCUTS, first)?.split(' ')) || [...given]
  if (words.length === 6 && !/^00?$/.test(words.shift()!))
    return refuse(
      'the first of six fields is the second, which can only be 0',
      'Write five fields, which begin with the minute',
    )
  if (words.length !== 5 || words.join(' ').length > CRON_LENGTH_MAX)
    return refuse('it does not have five fields')
  const fields = words.map((word, at) => numbersOf(word, FIELDS[at]!))
  const wrong = FIELDS[fields.indexOf(undefined)]
  if (wrong !== undefined)
    return refuse(
      `its ${wrong.name} is invalid`,
      `Use *, numbers from ${wrong.first} to ${wrong.last}, and rising ranges, lists and steps such as 1-5, 1,3 and */2`,
    )
  const cron = fields.join(' ')
  return timeAfter({ cron, zone: 'UTC' }, 0) === undefined
    ? refuse('that date never comes', 'Correct it')
    : cron
}

function numbersOf(word: string, { first, last, words }: (typeof FIELDS)[number]): string | undefined {
  const text = word
    .toLowerCase()
    .replaceAll('?', '*')
    .replaceAll(/[a-z]+/g, name =>
      words.includes(name as never) ? `${words.indexOf(name as never) + first}` : name,
    )
  const items = text.split(',').map(item => {
    const match = ITEM.exec(item)
    if (match === null) return undefined
    // `5/10` means from 5 on.
    const [, from = first, to = match[1] === undefined || match[3] ? last : from, step = 1] = match
    const isValid = first <= +from && +from <= +to && +to <= last && +step >= 1 && +step <= last - first + 1
    if (!isValid) return undefined
    return match[1] !== undefined && match[3] ? `${from}-${to}/${step}` : item
  })
  return items.includes(undefined) ? undefined : items.join(',')
}
