import { edits, type Mistake } from '../lib/planted/bug.ts'

const NIGHTS = 'build/cluster/nightly/host/holds.test.ts'
const HOLDS = 'cluster/nightly/host/holds'

function mistake(name: string, file: string, test: string, from: string, to: string, grep?: string): Mistake {
  return { name: `holds: ${name}`, test, edits: edits(`build/${file}.ts`, [from, to]), ...(grep && { grep }) }
}

/** Mistakes by which a bad package returns to the machines, or a fix is taken from them. */
export const HOLDS_LOSSES: readonly Mistake[] = [
  mistake(
    'a release that was made before --back is rolled out',
    HOLDS,
    NIGHTS,
    '      delete memory.pending\n',
    '',
    '/during a build/',
  ),
  mistake(
    'a stop during the build is overlooked',
    HOLDS,
    NIGHTS,
    'return stop !== undefined &&',
    'return false &&',
    '/during a build/',
  ),
  mistake(
    'a new update server gets the stopped release',
    'cluster/nightly/host/night',
    NIGHTS,
    ' && !this.#holds.isStopped(target)',
    '',
    '/new update server/',
  ),
  mistake(
    'any command ends the holds of machines',
    'cluster/nightly/recall',
    NIGHTS,
    "retry === 'all'",
    "retry !== 'none'",
    '/the machines tell/',
  ),
  mistake('an Orlop that was taken back returns', HOLDS, NIGHTS, ' && !hadNewRecipe', '', '/new Orlop/'),
  mistake(
    'a hold goes below a lost release',
    'cluster/nightly/held',
    NIGHTS,
    'lost === undefined',
    'true',
    '/has lost/',
  ),
  mistake(
    'without a builder, "hold" keeps the version that was taken back',
    'cluster/update-plan',
    'build/cluster/host/update.test.ts',
    'rollout?.isBack ? rollout.version : running',
    'running',
    '/without a builder/',
  ),
  mistake(
    'a withdrawn upload is followed down',
    'refresh/hold',
    'build/refresh/hold.test.ts',
    'change.from) < 0',
    'change.from) < -9',
  ),
  mistake(
    'the packages of releases are pruned',
    'cluster/nightly/host/works',
    'build/cluster/nightly/host/works.test.ts',
    'contents?.lock.packages ?? []',
    '[]',
  ),
]
