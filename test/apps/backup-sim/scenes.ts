// Short stories on the simulation's parts, for tests of single guards.

import type { Test } from 'tap'
import { UserError } from '#lib/errors.ts'
import { type Cluster, PICTURE, ROWS } from './cluster.ts'
import type { Store } from './restic.ts'
import { DAY, HOUR, MINUTE, pass } from './time.ts'
import { keyOf, World } from './world.ts'

export interface Story {
  world: World
  cluster: Cluster
}

/** `begin` returns a cluster whose app has a backup of each of some days. Timed backups are off after that. */
export async function begin(t: Test, { size = 2, hasOffsite = true, days = 3 } = {}): Promise<Story> {
  const world = new World()
  t.teardown(() => world[Symbol.dispose]())
  const cluster = await world.addCluster(size).deploy({ hasOffsite })
  for (let day = 0; day < days; day++) await live(cluster, day === 0 ? 0 : DAY)
  await cluster.ask('/policy', { every: 'off' })
  return { world, cluster }
}

/** `live` lets time pass, has the app write, and lets all machines run their tasks once. */
export async function live(cluster: Cluster, ms: number, ...tasks: string[]): Promise<void> {
  await pass(ms)
  cluster.write(ROWS)
  await cluster.runTasks(...tasks)
}

/** `addSurplus` makes timed backups that the next pruning may forget, and returns the name of one. */
export async function addSurplus({ cluster }: Story): Promise<string> {
  await cluster.ask('/policy', { every: '' })
  for (let count = 0; count < 4; count++) await live(cluster, 15 * MINUTE, 'maker')
  const { number, generation } = cluster.records.get('home.shop').last
  await cluster.keeper.ask('/site/shop/keep', { number })
  for (let count = 0; count < 2; count++) await live(cluster, 4 * HOUR, 'maker')
  await cluster.ask('/policy', { every: 'off' })
  return `${number - 2}g${generation}`
}

/** `namesIn` lists the whole backups of a repository, oldest first. A damaged one has a `!`. */
export function namesIn(store: Store | undefined): string[] {
  const whole = store?.listed().filter(({ tags }) => tags.includes('whole')) ?? []
  const names = whole.map(
    one => keyOf(one).split(' ')[0] + (one.tags.some(tag => tag.startsWith('damaged')) ? '!' : ''),
  )
  return [...new Set(names)].sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
}

/** `damagePicture` flips a bit in the file that all backups share. */
export function damagePicture({ cluster }: Story, store: Store): void {
  store.damage(cluster.home.data[PICTURE])
}

/** `checkNow` has the backup machine read all its repositories. */
export async function checkNow({ cluster }: Story): Promise<void> {
  await cluster.keeper.ask('/site/shop/suspect', {})
  await cluster.runTasks('tester')
}

/**
 * `failEachStep` plays a story once without a failure, and then once for each of its steps, which fails.
 *
 * @param judge gets the step that has failed, or undefined
 * @returns the steps
 */
export async function failEachStep<S extends Story>(
  prepare: () => Promise<S>,
  act: (story: S) => Promise<unknown>,
  judge: (story: S, step: string | undefined, result: unknown) => Promise<void> | void,
): Promise<string[]> {
  const steps: string[] = []
  for (let failing = -1; failing < steps.length; failing++) {
    const story = await prepare()
    let count = 0
    story.world.beforeStep = step => {
      if (failing < 0) steps.push(step)
      if (count++ === failing) throw new UserError(`${step} has failed`)
    }
    const result = await act(story)
    story.world.beforeStep = undefined
    await judge(story, steps[failing] && `${failing + 1}: ${steps[failing]}`, result)
  }
  return steps
}
