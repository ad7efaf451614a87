import type { Extension } from './document.ts'
import type { Sets } from './sets.ts'

/**
 * Says what becomes of new extensions that a waiting update lacks. Undefined when none waits, or it has them all.
 *
 * @param needReboot the agent's file that asks for the restart, if there is one
 */
export function waitingNote(
  needReboot: string | undefined,
  sets: Sets,
  added: readonly Extension[],
): string | undefined {
  const version = /"version":"([^"]+)"/.exec(needReboot ?? '')?.[1]
  if (version === undefined) return undefined
  const brought = sets.systems.get(version) ?? []
  const names = added.map(({ name }) => name).filter(name => !brought.some(one => one.name === name))
  if (names.length === 0) return undefined
  return (
    `version ${version} waits for the restart, and lacks ${names.join(', ')}. The update agent now fetches that too, ` +
    `and withdraws the update if ${version} was released without it: see update_engine_client -status. ` +
    'If no mirror has that version, install it again after the restart.'
  )
}
