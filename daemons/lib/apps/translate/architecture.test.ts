import t from 'tap'
import { revisionOf, translationOf } from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '../../fleet/unit/requirements.ts'

const [PC, ARM] = [{ rack: 'a' }, { rack: 'b', 'orlop.arch': 'arm64' }]
const BOTH = [PC, ARM]
const on = constraint => ({ deploy: { placement: { constraints: [constraint] } } })

/** Returns the machines on which fleet would run each service, or the refusals. */
function outcome(services, options) {
  const { revision, refusals } = translationOf(services, options)
  if (revision === undefined) return refusals.join('\n')
  const takes = unit => machine =>
    matchesMetadata(readRequirements('a@1.service', parseUnit(unit)).metadata, machine)
  return revision.services
    .map(({ unit }) =>
      BOTH.filter(takes(unit))
        .map(({ rack }) => rack)
        .join('+'),
    )
    .join(' ')
}

t.test('all services of an app keep to machines of one kind', async t => {
  for (const [web, machines, wanted] of [
    [{}, [PC], 'a a'],
    [{}, [ARM], 'b b'],
    [{ platform: 'linux/arm64' }, BOTH, 'b b'],
    [{ platform: 'linux/arm64/v8' }, BOTH, 'b b'],
    [{ platform: 'linux/x86_64' }, BOTH, 'a a'],
    [on('node.platform.arch == aarch64'), BOTH, 'b b'],
    [on('node.labels.rack == b'), BOTH, 'b b'],
    [on('node.labels.rack == a'), BOTH, 'a a'],
  ])
    t.equal(outcome({ web, db: {} }, { machines }), wanted, JSON.stringify(web))
})

t.test('what would need both kinds is refused by name', async t => {
  const arm = { platform: 'linux/arm64' }
  const images = { web: { reference: 'web@sha256:0' } }
  for (const [services, options, wanted] of [
    [{ web: {} }, { machines: BOTH }, /^services: .*its machines are amd64 and arm64.*platform/],
    [
      { web: on('node.labels.rack == a'), db: on('node.labels.rack == b') },
      { machines: BOTH },
      /amd64 and arm64/,
    ],
    [
      { web: arm, db: { platform: 'linux/amd64' } },
      { machines: BOTH },
      /one architecture, and services\.\w+\.platform/,
    ],
    [{ web: arm }, { machines: [PC] }, /^services\.web\.platform: the machines run only linux\/amd64/],
    [{ web: { platform: 'linux/amd64/v3' } }, { machines: [PC] }, /^services\.web\.platform: /],
    [{ web: {} }, { machines: [ARM], images }, /^services\.web\.image: it is an image for linux\/amd64/],
  ])
    t.match(outcome(services, options), wanted)
})

t.test('an app stays as it runs when a machine of the other kind joins', async t => {
  for (const [first, wanted] of [
    [PC, 'a'],
    [ARM, 'b'],
  ]) {
    const options = { machines: BOTH, running: revisionOf({ web: {} }, { machines: [first] }) }
    t.equal(outcome({ web: {} }, options), wanted)
    t.equal(revisionOf({ web: {} }, options).services[0].since, 1, 'and is not restarted')
  }
})
