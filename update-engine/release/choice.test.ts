import t from 'tap'
import { decodeChannel } from './channel.ts'
import { chooseRelease, placeInLine } from './choice.ts'
import { compareVersions, VERSION } from './version.ts'

const HASH = 'a'.repeat(64)
const NOW = Date.parse('2026-12-18T12:00:00Z')

function channelOf(releases, more = {}) {
  const document = {
    type: 'channel',
    version: 1,
    channel: 'beta',
    arch: 'amd64',
    created: '2026-12-18T00:00:00Z',
    expires: '2026-12-25T00:00:00Z',
    minRollbackIndex: 0,
    releases: releases.map(release => ({ sha256: HASH, rollbackIndex: 1, ...release })),
    revoked: [],
    ...more,
  }
  return decodeChannel(Buffer.from(JSON.stringify(document)), 'channel beta')
}

const choose = (releases, chooser = {}, more = {}) =>
  chooseRelease(channelOf(releases, more), {
    running: '1.4.0',
    machineId: '69d27b356a94476da859461d3a3bc6fd',
    now: NOW,
    rollbackIndex: 1,
    failed: new Set(),
    isOnDemand: false,
    allowsDowngrade: false,
    ...chooser,
  })

t.test('versions', async t => {
  const sorted = [
    '0.9.0',
    '1.0.0-2',
    '1.0.0-10',
    '1.0.0-alpha',
    '1.0.0-alpha.1',
    '1.0.0-beta',
    '1.0.0',
    '1.2.0',
    '1.10.0',
  ]
  t.strictSame(sorted.toReversed().toSorted(compareVersions), sorted)
  for (const no of [
    '1.0',
    '01.0.0',
    '1.0.0+x',
    'v1.0.0',
    '1.0.0-',
    '1.0.0-01',
    '1.0.0\n',
    '',
    '1.0.0-..',
    `1.0.0-${'a'.repeat(64)}`,
  ])
    t.notMatch(no, VERSION)
})

t.test('places in the line are those of the specification', async t => {
  t.equal(placeInLine('69d27b356a94476da859461d3a3bc6fd', '1.2.3'), 5272)
  t.equal(placeInLine('0123456789abcdef0123456789abcdef', '0.2.0'), 6985)
})

t.test('the highest release that a machine may take', async t => {
  const two = [{ version: '1.5.0' }, { version: '1.10.0' }]
  t.match(choose(two), { offered: { version: '1.10.0' } })
  t.strictSame(choose([]), { obstacle: 'empty' })
  t.strictSame(choose([{ version: '1.4.0' }]), { obstacle: 'current', version: '1.4.0' })
  t.strictSame(
    choose([{ version: '1.3.0' }]),
    { obstacle: 'current', version: '1.3.0' },
    'never back by itself',
  )
  t.match(choose(two, { failed: new Set(['1.10.0']) }), { offered: { version: '1.5.0' } })
  t.strictSame(choose(two, { failed: new Set(['1.10.0', '1.5.0']) }), {
    obstacle: 'failed-before',
    version: '1.10.0',
  })
  t.match(choose(two, {}, { revoked: ['1.10.0'] }), { offered: { version: '1.5.0' } })
  t.match(
    choose([{ version: '1.5.0' }, { version: '2.0.0', from: '1.5.0' }]),
    { offered: { version: '1.5.0' } },
    'a floor',
  )
  t.match(choose([{ version: '2.0.0', from: '1.5.0' }], { running: '1.5.0' }), {
    offered: { version: '2.0.0' },
  })
  t.strictSame(choose([{ version: '1.5.0', rollbackIndex: 1 }], { rollbackIndex: 2 }), {
    obstacle: 'rollback-index',
    version: '1.5.0',
  })
  t.strictSame(choose([{ version: '1.5.0' }], {}, { minRollbackIndex: 2 }), {
    obstacle: 'rollback-index',
    version: '1.5.0',
  })
  t.match(choose(two, { target: '1.5.' }), { offered: { version: '1.5.0' } })
  t.strictSame(choose([{ version: '1.3.0' }], { allowsDowngrade: true }), {
    obstacle: 'current',
    version: '1.3.0',
  })
  t.match(choose([{ version: '1.3.0' }], { allowsDowngrade: true, target: '1.3.0' }), {
    offered: { version: '1.3.0' },
  })
})

t.test('waves', async t => {
  // This machine is 5272nd of 10,000 for 1.2.3; another version gives another place.
  const place = placeInLine('69d27b356a94476da859461d3a3bc6fd', '1.5.0')
  const wave = (permyriad, after = '2026-12-18T11:00:00Z') => [
    { version: '1.5.0', waves: [{ permyriad, after }] },
  ]
  t.strictSame(choose(wave(place)), { obstacle: 'wave', version: '1.5.0' })
  t.match(choose(wave(place + 1)), { offered: { version: '1.5.0' } })
  t.strictSame(
    choose(wave(10_000, '2026-12-18T13:00:00Z')),
    { obstacle: 'wave', version: '1.5.0' },
    'not begun yet',
  )
  t.match(choose(wave(0), { isOnDemand: true }), { offered: { version: '1.5.0' } })
  t.match(choose([{ ...wave(0)[0], critical: true }]), { offered: { version: '1.5.0' } })
})
