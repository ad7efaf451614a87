import t from 'tap'
import { forceStep } from './force.ts'
import { judgePair, type PairFacts } from './pairing.ts'

const OWNER = { member: 'a', cluster: 'c' }
const NOTHING: PairFacts = {
  dataDir: 'd',
  walFolder: 'w',
  hasLog: false,
  isApart: true,
  logOwner: undefined,
  dataOwner: undefined,
  snapshotMembers: undefined,
  hasState: false,
  hasSnapFolder: false,
  isFirstStart: false,
  hasPartialRestore: false,
  dataStamp: undefined,
  logStamps: [],
}
const LOG = { hasLog: true, logOwner: OWNER }
const DATA = { dataOwner: OWNER, hasSnapFolder: true }
const BOTH = { ...LOG, ...DATA }

t.test('log and data are judged together', async t => {
  const cases: [string, Partial<PairFacts>, string][] = [
    ['nothing', {}, 'new'],
    ['an interrupted first start', { ...DATA, isFirstStart: true }, 'new'],
    ["an older release's interrupted first start", { dataOwner: OWNER }, 'new'],
    ['an older release before its first snapshot', DATA, 'noLog'],
    ['a stamp', { dataStamp: 's', isFirstStart: true }, 'noLog'],
    ['snapshots', { hasState: true, isFirstStart: true }, 'noLog'],
    ['a separate log alone', LOG, 'noData'],
    ['a log alone in the data directory', { ...LOG, isApart: false }, 'paired'],
    ['an older release', BOTH, 'paired'],
    ['a crash between the stamps', { ...BOTH, logStamps: ['s'] }, 'paired'],
    ['equal stamps', { ...BOTH, dataStamp: 's', logStamps: ['s'] }, 'paired'],
    ['other stamps', { ...BOTH, dataStamp: 's', logStamps: ['t'] }, 'foreign'],
    ['a log without the stamp', { ...BOTH, dataStamp: 's' }, 'foreign'],
    ['another member', { ...BOTH, logOwner: { ...OWNER, member: 'b' } }, 'foreign'],
    ['another cluster', { ...BOTH, logOwner: { ...OWNER, cluster: 'b' } }, 'foreign'],
    ['an older restore', { ...LOG, hasState: true, snapshotMembers: ['a'] }, 'paired'],
    ['an older restore of another member', { ...LOG, hasState: true, snapshotMembers: ['b'] }, 'foreign'],
    ['an interrupted restore', { hasPartialRestore: true }, 'partial'],
    ['the old data put back after it', { ...BOTH, hasPartialRestore: true }, 'paired'],
  ]
  for (const [name, facts, kind] of cases) t.equal(judgePair({ ...NOTHING, ...facts }).kind, kind, name)
})

t.test('--force-new-cluster acts once, and only while no other member answers', async t => {
  const others = [{ id: 'b', name: 'b', peerUrls: [], clientUrls: [], isLearner: false }]
  const kinds = [[], others].flatMap(answering =>
    [false, true].map(isSpent => forceStep({ others, answering, isSpent, markPath: 'm' }).kind),
  )
  t.strictSame(kinds, ['force', 'ignore', 'refuse', 'refuse'])
})
