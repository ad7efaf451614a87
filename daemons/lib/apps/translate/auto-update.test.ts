import t from 'tap'
import { revisionOf, translationOf } from '../../../../test/lib/apps/revisions.ts'
import { majorsOf } from '../images/image.ts'
import { autoUpdateRemarks } from '../plan/auto-update.ts'
import { changesBetween } from '../plan/changes.ts'
import { applyChoices, NO_CHOICES } from './choices.ts'

const W = 'com.centurylinklabs.watchtower'
const PODMAN = { 'io.containers.autoupdate': 'registry' }
const PINNED = `web:1@sha256:${'0'.repeat(64)}`
const BUILD = { context: '/projects/shop' }
const flag = autoUpdate => ({ choices: { autoUpdate } })
const marksOf = (services, options) =>
  Object.fromEntries(
    revisionOf(services, options).services.flatMap(({ name, autoUpdate }) =>
      autoUpdate ? [[name, Object.values(autoUpdate).join(' ')]] : [],
    ),
  )
const linesOf = (old, next) => changesBetween(old, next, []).map(one => Object.values(one).join(' '))
/** Returns a revision as 9600a615 has stored it. */
const unmarked = revision => ({
  ...revision,
  services: revision.services.map(({ autoUpdate: _, ...rest }) => rest),
})

t.test('labels and the flag mark services', async t => {
  const services = {
    built: { build: BUILD },
    disabled: { labels: { 'io.containers.autoupdate': 'disabled' } },
    no: { labels: { [`${W}.enable`]: 'false' } },
    pinned: { image: PINNED },
    plain: {},
    podman: { labels: { ...PODMAN, [`${W}.cooldown-delay`]: '1d12h' } },
    watched: { labels: { [`${W}.enable`]: 'true', [`${W}.monitor-only`]: 'true' } },
    yes: { labels: { [`${W}.enable`]: 'true' } },
  }
  const byLabel = { podman: 'update 129600000', watched: 'monitor', yes: 'update' }
  t.strictSame(marksOf(services), byLabel)
  t.strictSame(marksOf(services, flag('all')), { ...byLabel, plain: 'update' })
  t.strictSame(marksOf(services, flag(['no', 'watched'])), { ...byLabel, no: 'update' })
  t.strictSame(marksOf(services, flag('off')), {})
  t.match(
    translationOf(services, flag('all')).notes.join('\n'),
    /built or sent is not updated \(built\)\n.*pinned is not updated \(pinned\)/,
  )
})

t.test('services with one image share its mark, and a step with another image has none', async t => {
  const web = { labels: PODMAN, pre_start: [{ command: ['a'] }, { image: PINNED, command: ['b'] }] }
  t.strictSame(Object.keys(marksOf({ web, worker: { image: 'docker.io/library/web:1' } })), [
    'web',
    'web-pre_start-1',
    'worker',
  ])
  const services = {
    web: { labels: PODMAN },
    worker: { image: 'web:1', labels: { [`${W}.enable`]: 'false' } },
  }
  t.strictSame(marksOf(services), {})
  t.strictSame(translationOf(services).notes, [
    'web is not updated, because it shares its image with worker, whose label forbids that',
  ])
})

t.test('a mark that cannot work is refused, unless the app runs like that already', async t => {
  const refusalsOf = (services, options) => translationOf(services, options).refusals
  const built =
    'cannot be updated: its image is built or sent, and comes from no registry. Take this out, or push the image and name only its tag'
  const pinned = 'cannot be updated: its image is pinned to a digest. Take this out, or name only the tag'
  const place = 'labels.io.containers.autoupdate'
  t.strictSame(refusalsOf({ web: { build: BUILD, labels: PODMAN } }), [`services.web.${place}: web ${built}`])
  t.strictSame(refusalsOf({ a: { build: BUILD, image: 'x' }, b: { image: 'x', labels: PODMAN } }), [
    `services.b.${place}: b ${built}`,
  ])
  t.strictSame(refusalsOf({ web: { image: PINNED } }, flag(['web'])), [`--auto-update web: web ${pinned}`])
  t.match(refusalsOf({ web: {} }, flag(['wbe'])).join(), /^--auto-update wbe: the app has no such service/)
  for (const delay of ['soon', '-1h', '31d', '', '1.2.3d'])
    t.match(
      refusalsOf({ web: { labels: { ...PODMAN, [`${W}.cooldown-delay`]: delay } } }).join(),
      /cooldown-delay: it is not a duration/,
    )

  const services = { web: { image: PINNED, labels: PODMAN } }
  t.strictSame(refusalsOf(services, { running: revisionOf({ web: { labels: PODMAN } }) }), [
    `services.web.${place}: web ${pinned}`,
  ])
  const { notes, refusals } = translationOf(services, {
    running: { ...revisionOf(services, flag('off')), choices: NO_CHOICES },
  })
  t.strictSame([notes, refusals], [['an image that is pinned is not updated (web)'], []])
})

t.test('the flag is remembered until it is given again', async t => {
  const apply = (old, autoUpdate) =>
    applyChoices({ ...NO_CHOICES, autoUpdate: old }, { ...NO_CHOICES, autoUpdate }).autoUpdate
  t.strictSame(
    [apply('all'), apply('all', ['web', 'db', 'web']), apply(['web'], ['off']), apply('off', [])],
    ['all', ['db', 'web'], 'off', undefined],
  )
  t.throws(() => apply(undefined, ['web', 'off']), /--auto-update off stands alone/)
  for (const words of ['all', [1], ['a b']]) t.throws(() => apply(undefined, words), /invalid --auto-update/)
})

t.test('the plan says from when a mark counts, and restarts nothing for it', async t => {
  const services = { web: { labels: PODMAN }, worker: {} }
  const running = unmarked(revisionOf(services))
  const [same, all, off] = [undefined, 'all', 'off'].map(choice =>
    revisionOf(services, { running, ...flag(choice) }),
  )
  t.strictSame(linesOf(running, same), ['~ web auto-update: after 24h'])
  t.strictSame(linesOf(same, all), ['~ worker auto-update: after 24h', '+ --auto-update all; remembered'])
  t.strictSame(linesOf(same, off), [
    '~ web auto-update: no',
    '+ --auto-update off: no registry is asked for newer images',
  ])
  t.strictSame(
    all.services.map(({ since }) => since),
    [1, 1],
  )

  const machines = new Map([
    ['core-01', { knowsAutoUpdate: true, windowLeftMs: 0 }],
    ['core-02', {}],
  ])
  t.strictSame(autoUpdateRemarks(all, same, machines), {
    notes: ['from now on the cluster installs newer images of worker by itself, in the reboot window'],
    refusals: [
      'auto-update: core-02 runs a release without it. Update the machines first, or add --auto-update off',
    ],
  })
})

t.test("an updater's image, and its labels that do nothing, get a note", async t => {
  const notesOf = service => translationOf({ tool: service }).notes.join('\n')
  for (const image of [
    'containrrr/watchtower',
    'ghcr.io/nicholas-fedor/watchtower:1.12',
    'docker.io/crazymax/diun:4',
    'getwud/wud',
    'fmartinou/whats-up-docker',
    'pyouroboros/ouroboros',
    'containrrr/shepherd',
  ])
    t.match(
      notesOf({ image }),
      /^tool does nothing here: .* Take it out, .* or all with --auto-update all$/,
      image,
    )
  for (const image of ['watchtower/site', 'example/shepherd', 'my-watchtower'])
    t.equal(notesOf({ image }), '')
  for (const label of ['diun.enable', 'wud.watch', `${W}.lifecycle.pre-update`])
    t.equal(
      notesOf({ labels: { [label]: 'true' } }),
      `the label ${label} has no effect on the cluster's updates of images (tool)`,
    )
  t.match(notesOf({ labels: { 'io.containers.autoupdate': 'local' } }), /no effect unless it is registry/)
  t.match(notesOf({ labels: { [`${W}.enable`]: 'yes' } }), /no effect unless it is true or false/)
})

t.test("an image's major version is read from its variables and its version label", async t => {
  const Env = ['PG_MAJOR=17', 'PG_VERSION=17.2', 'MONGO_MAJOR=8.0', 'MAJOR=1', 'A=B_MAJOR=2']
  t.strictSame(majorsOf({ Config: { Env } }), { PG_MAJOR: '17', MONGO_MAJOR: '8.0' })
  t.strictSame(majorsOf({ Config: null }), {})
  const numberOf = version =>
    majorsOf({ Config: { Labels: { 'org.opencontainers.image.version': version } } })['the version label']
  t.strictSame(['11.4.2', 'v2.0', 'pg18beta1', 'main', 'sha-4f2a9c1', '4f2a9c1-3.1'].map(numberOf), [
    '11',
    '2',
    '18',
    undefined,
    undefined,
    '3',
  ])
})

t.test('the version label of a base image does not count', async t => {
  const ubuntu = version => ({
    'org.opencontainers.image.ref.name': 'ubuntu',
    'org.opencontainers.image.version': version,
  })
  const numberOf = Labels => majorsOf({ Config: { Labels } })['the version label']
  const all = [
    ubuntu('24.04'),
    ubuntu('10.11.2'),
    { name: 'ubi9/ubi-minimal', version: '9.4' },
    { name: 'db', version: '9.4' },
  ]
  t.strictSame(all.map(numberOf), [undefined, '10', undefined, '9'])
})
