/** These characters change the direction of the text after them, beyond the name that they are part of. */
const DIRECTIONS = /[\u202a-\u202e\u2066-\u2069]/g

/** Replaces direction controls with a visible mark, so that a machine's words cannot reverse the sentence around them. */
export function visible(text: string): string {
  return text.replaceAll(DIRECTIONS, '\ufffd')
}

/** Parses the server's JSON, and makes each text in it `visible`. */
export function parseVisible(json: string): unknown {
  return JSON.parse(json, (_, value: unknown) => (typeof value === 'string' ? visible(value) : value))
}
