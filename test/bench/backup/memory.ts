import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Progress } from '#lib/progress.ts'
import { layReleased } from '../../lib/released.ts'
import { PublicCluster } from '../../vm/apps/public.ts'
import { testImage } from '../../vm/lib/image.ts'
import { settledMemory } from '../boots.ts'
import { type Target, table } from '../tables.ts'

/** The last commit without backups and alerts. */
const BEFORE = '0cd3422a'
const MACHINE = 'core-01'
const SAMPLES = 'for i in $(seq 24); do sleep 5; cat /proc/meminfo; done'
/** Two runs of one image differ by about this much. */
const RATIO_MAX = 1.03
const APP =
  'services:\n  db: {image: busybox, init: true, command: sleep 1000d, volumes: ["db:/data"]}\nvolumes: {db: }\n'

/** `measureMemory` boots one machine without the extension from either commit. */
export async function measureMemory(progress: Progress) {
  const results = { before: await memoryOf(BEFORE, progress), now: await memoryOf(undefined, progress) }
  const titles = ['the machine, without an app', 'the machine, with an app that has data', 'of that, appd']
  const ratios = titles.map((_, at) => results.now[at]! / results.before[at]!)
  const rows = titles.map((title, at) => [
    title,
    results.before[at]!.toFixed(1),
    results.now[at]!.toFixed(1),
    ratios[at]!.toFixed(2),
  ])
  return {
    text: table(['MiB without the extension', `at ${BEFORE}, before backups`, 'now', 'ratio'], rows),
    goals: titles.slice(0, 2).map((title, at): Target => [title, ratios[at], '≤', RATIO_MAX]),
    results,
  }
}

async function memoryOf(commit: string | undefined, progress: Progress): Promise<number[]> {
  const task = progress.begin(`Measuring the memory of ${commit ?? 'this checkout'}`)
  await using cluster = await PublicCluster.open()
  const { lab } = cluster
  const imageOf = async (checkout: string): Promise<string> => {
    const words = [join(checkout, 'build/cli/main.ts'), 'build', '--quick', '--json']
    const { stdout } = await promisify(execFile)(process.execPath, words, {
      env: { ...lab.env, ORLOP_OUT: join(checkout, 'out') },
    })
    return JSON.parse(stdout).images.raw
  }
  cluster.alive = [MACHINE]
  await cluster.boot(
    commit
      ? await imageOf(await layReleased(join(lab.orlop.home, 'old'), commit))
      : (await testImage({ quick: true })).images.raw,
  )
  await lab.untilListed([MACHINE])
  const idle = settledMemory(await lab.script(MACHINE, SAMPLES))
  await lab.write({ 'shop/compose.yaml': APP })
  await lab.said('deploy', '--yes', 'shop/compose.yaml')
  const withApp = settledMemory(await lab.script(MACHINE, SAMPLES))
  const status = await lab.script(MACHINE, 'cat /proc/$(pgrep -x appd)/status')
  task.end()
  return [idle, withApp, Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]) / 1024]
}
