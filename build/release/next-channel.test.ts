import t from 'tap'
import { decodeChannel } from '../../update-engine/release/channel.ts'
import { catchUp, changeOf, decodeChange, lackedBy, listOf } from './changes.ts'
import { nextChannel } from './next-channel.ts'
import { documentBytes } from './signing.ts'
import { DAY_MS } from './time.ts'
import { parseWaves } from './waves.ts'

const NOW = Date.parse('2026-12-18T17:00:00Z')
const available = Array.from({ length: 400 }, (_, minor) => ({
  version: `1.${minor}.0`,
  sha256: '0'.repeat(64),
  rollbackIndex: minor === 399 ? 1 : 0,
}))
const range = (from, to) => available.slice(from, to).map(({ version }) => version)
const next = (before, edit, nowMs = NOW) =>
  nextChannel('stable', before, { days: 7, ...edit }, available, nowMs)
const versions = ({ releases }) => releases.map(({ version }) => version)

t.test('a full channel keeps the step that --from needs, and what was just added', async t => {
  let channel = next(undefined, { add: range(1, 3) })
  for (const version of range(3, 100)) channel = next(channel, { add: [version], from: '1.1.0' })
  t.strictSame(versions(channel), ['1.2.0', ...range(37, 100)])
  t.strictSame(versions(next(channel, { add: ['1.0.0'] })), ['1.0.0', '1.2.0', ...range(38, 100)])
})

t.test('the latest 256 revocations are listed, and the earlier ones still count', async t => {
  const before = { ...next(undefined, { add: ['1.300.0'] }), revoked: range(0, 300) }
  const channel = decodeChannel(documentBytes(next(before, { revoke: ['1.300.0'] })), 'stable')
  t.strictSame([channel.revoked, channel.releases], [range(45, 301), []])
  t.throws(() => next(before, { add: ['1.0.0'] }), {
    message: '1.0.0 was permanently revoked in channel stable',
  })
})

t.test('the only release with the rollback index can be revoked', async t => {
  const before = next(undefined, { add: ['1.0.0', '1.399.0'], minRollbackIndex: 1 })
  t.match(next(before, { revoke: ['1.399.0'] }), { revoked: ['1.399.0'], minRollbackIndex: 1 })
})

t.test('a channel from the future', async t => {
  const ahead = next(undefined, { add: ['1.0.0'] }, NOW + 365 * DAY_MS)
  t.throws(() => next(ahead, {}), { hint: /add --trust-clock/ })
  t.match(next(ahead, { trustsClock: true }), { version: ahead.version + 1, created: '2026-12-18T17:00:00Z' })
})

t.test('more waves than machines read', async t => {
  const text = Array.from({ length: 33 }, (_, index) => `${index + 1}%`).join()
  t.throws(() => parseWaves(text, NOW), { message: '--waves lists 33 waves' })
})

t.test('any earlier document catches up, also after more changes than it lists', async t => {
  const waves = parseWaves('1%', NOW)
  const channels = [next(undefined, {})]
  const changes = []
  for (const [index, version] of range(0, 300).entries()) {
    const edit = [{ add: [version], waves }, { waves: index % 2 ? [] : waves }, { add: [version] }][index % 3]
    if (index % 30 === 29) edit.remove = [versions(channels.at(-1)).at(-2)]
    channels.push(next(channels.at(-1), edit))
    changes.push(
      decodeChange(documentBytes(changeOf(edit, channels.at(-2), channels.at(-1), index + 1)), 'change'),
    )
  }
  for (const count of [0, 1, 100, 280, 299, 300]) {
    const listed = listOf(changes.slice(0, count).map(({ id }) => id))
    t.equal(lackedBy(listed, changes).length, 300 - count)
    t.strictSame(catchUp(channels[count].releases, listed, changes), channels[300].releases)
  }
  t.equal(
    changeOf({ days: 7 }, channels[300], next(channels[300], {}), 301),
    undefined,
    'signing alone is not a change',
  )
})
