import { chatText } from '#lib/text/chat.ts'
import type { Happening } from './api.ts'

/** `chatLine` returns the line that a chat server shows for an event. Any machine can send its names and reasons. */
export function chatLine({ group, text }: Pick<Happening, 'group' | 'text'>): string {
  return chatText(group === undefined ? text : `group ${group}: ${text}`)
}
