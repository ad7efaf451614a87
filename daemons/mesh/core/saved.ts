// The format of state.json.

import { UserError } from '#lib/errors.ts'
import { endpointOf, isAddress, splitEndpoint } from './address.ts'
import { invalid, objectOf, parseObject } from './fields.ts'
import { ANSWER_BYTES_MAX } from './messages.ts'
import { decodeKey, decodeRoster } from './roster.ts'
import type { Saved } from './types.ts'

/** `encodeSaved` writes one line. */
export function encodeSaved({ key, roster, endpoints }: Saved): string {
  return `${JSON.stringify({ key, roster, endpoints })}\n`
}

/**
 * `decodeSaved` reads state.json.
 *
 * @param place the file's name, for the message
 * @throws UserError
 */
export function decodeSaved(text: string, place: string): Saved {
  try {
    const fields = parseObject(text, 'content', 2 * ANSWER_BYTES_MAX)
    const endpoints = Object.entries(objectOf(fields.endpoints, 'endpoints')).map(decodeEndpoint)
    return {
      key: decodeKey(fields.key, 'key'),
      roster: decodeRoster(fields.roster, 'roster'),
      endpoints: Object.fromEntries(endpoints),
    }
  } catch (error) {
    throw error instanceof UserError ? new UserError(`${place}: ${error.message}`) : error
  }
}

function decodeEndpoint([key, value]: [string, unknown]): [string, string] {
  const endpoint = endpointOf(value)
  if (endpoint === undefined || !isAddress(splitEndpoint(endpoint).host))
    throw invalid('value in endpoints', 'ADDRESS:PORT')
  return [decodeKey(key, 'name in endpoints'), endpoint]
}
