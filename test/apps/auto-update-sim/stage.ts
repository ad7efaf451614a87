import type { Test } from 'tap'
import type { Services } from '../../lib/apps/revisions.ts'
import { ImageWorld } from './world.ts'

export const WATCHTOWER = 'com.centurylinklabs.watchtower'
export const MARKED = { labels: { 'io.containers.autoupdate': 'registry' } }

/** `waiting` returns the keys of a marked service with this cooldown. */
export function waiting(delay: string): { labels: Record<string, string> } {
  return { labels: { ...MARKED.labels, [`${WATCHTOWER}.cooldown-delay`]: delay } }
}

/** `openWorld` returns a world without a leader. With services, it has them as the app `shop`. */
export async function openWorld(t: Test, services?: Services): Promise<ImageWorld> {
  const world = new ImageWorld()
  t.teardown(() => world.close())
  if (services !== undefined) t.strictSame((await world.deploy(services)).refusals, [])
  return world
}
