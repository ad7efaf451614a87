import type { Test } from 'tap'
import { keptCluster } from '../lib/kept.ts'
import { Lab } from './lab.ts'

type Steps = readonly (readonly [string, (t: Test, lab: Lab) => Promise<void>])[]

/** `runSteps` restores three machines whose registry has the real images, and runs steps until one fails. */
export async function runSteps(t: Test, steps: Steps): Promise<void> {
  t.setTimeout(0)
  // tap ends an idle root test, and with it the machines.
  await t.test('on three machines', { timeout: 0 }, t => run(t, steps))
}

async function run(t: Test, steps: Steps): Promise<void> {
  const { orlop, image } = await keptCluster(t)
  const lab = await Lab.open(orlop.home)
  lab.upFlags = ['--image', image]
  await lab.installIngress()
  t.strictSame(
    await lab.lines('pgrep -c -x appd || :'),
    ['0', '0', '0'],
    'a machine without an app runs no appd',
  )
  for (const [name, step] of steps) if (t.passing()) await t.test(name, { timeout: 0 }, t => step(t, lab))
}
