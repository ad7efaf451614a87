import type { Test } from 'tap'
import { openLaboratory, testImage } from '../lib/image.ts'
import { keepMachines } from '../lib/keeper.ts'
import { Lab } from './lab.ts'

type Steps = readonly (readonly [string, (t: Test, lab: Lab) => Promise<void>])[]

/** `runSteps` boots three machines whose registry has the real images, and runs steps until one fails. */
export async function runSteps(t: Test, steps: Steps): Promise<void> {
  t.setTimeout(0)
  // tap ends an idle root test, and with it the machines.
  await t.test('on three machines', { timeout: 0 }, t => run(t, steps))
}

async function run(t: Test, steps: Steps): Promise<void> {
  process.env.ORLOP_TEST_IMAGES = '1'
  const home = (await openLaboratory()).cache.partialPath()
  const lab = await Lab.open(home)
  const keeper = keepMachines(home)
  t.teardown(() => keeper.end())
  lab.upFlags = ['--image', (await testImage({ quick: true })).images.raw]
  await lab.orlop.shown('up', ...lab.upFlags)
  await lab.installIngress()
  t.strictSame(
    await lab.lines('pgrep -c -x appd || :'),
    ['0', '0', '0'],
    'a machine without an app runs no appd',
  )
  for (const [name, step] of steps) if (t.passing()) await t.test(name, { timeout: 0 }, t => step(t, lab))
}
