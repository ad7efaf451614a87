import t from 'tap'
import { afterJob, bind, FOLDER, fileSource, projectOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { UserError } from '../../errors.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { nameProblem } from '../../fleet/unit/name.ts'
import { optionsProblem } from '../../fleet/unit/validate.ts'
import { seededBelow } from '../../seeded.ts'
import { applyChoices, NO_CHOICES } from './choices.ts'
import { imagesOf, sourcesOf } from './needs.ts'
import { printOf } from './print.ts'
import { SERVICE_KEYS } from './service-keys.ts'
import { translate } from './translate.ts'

const ROUNDS = Number(process.env.ORLOP_FUZZ_ROUNDS ?? 2_000)
const WORDS = [
  '',
  '__proto__',
  'constructor',
  'host',
  '/',
  '..',
  '/a:b',
  'a\nExecStart=/x',
  'a\\',
  '\0',
  '\ud800',
  '%n',
  '-1',
  '1s',
  'é'.repeat(600),
]
const VALUES = [
  ...WORDS,
  null,
  true,
  false,
  0,
  -1,
  0.5,
  1e300,
  [],
  {},
  [null],
  [[]],
  [{}],
  ['x'],
  { toString: 1 },
]
const KEYS = [...WORDS, ...Object.keys(SERVICE_KEYS)]
const OUR_LINE =
  /^ExecSearchPath=[a-z/:]+$|^Exec\w+=(-?\/(usr\/)?bin\/)?(true|sleep 3|appctl \w+ %n|(docker|meshctl) [a-z -]+ %p\.%i)$/

const web = {
  environment: { A: 'b' },
  command: ['x'],
  healthcheck: { test: ['CMD', 'x'], interval: '1s' },
  ports: [
    { target: 80, published: '8080', host_ip: '::1' },
    { target: 53, protocol: 'udp' },
  ],
  volumes: [
    bind('./conf', '/conf'),
    bind('./data', '/conf/data'),
    volume('v', '/v'),
    { type: 'tmpfs', target: '/t', tmpfs: { mode: 1 } },
  ],
  secrets: [{ source: 's', mode: '0400' }],
  configs: [{ source: 'c' }],
  networks: { n: { aliases: ['w'] } },
  depends_on: afterJob('job'),
  links: ['job:j'],
  ulimits: { nofile: { soft: 1, hard: 2 } },
  devices: ['/dev/a'],
  deploy: {
    replicas: 2,
    placement: { constraints: ['node.labels.a == b'] },
    resources: { reservations: { cpus: 1, memory: '1' } },
  },
}
const entries = [
  { path: '', kind: 'folder', mode: 0o755 },
  { path: 'l', kind: 'link', mode: 0o777, content: 'x' },
]
const REQUEST = JSON.stringify({
  project: projectOf(
    { web, job: {}, agent: { deploy: { mode: 'global' } } },
    {
      top: {
        secrets: { s: { file: '/s' } },
        configs: { c: { environment: 'C' } },
        networks: { n: { external: true } },
      },
      sources: {
        '/s': fileSource('s'),
        [`${FOLDER}/conf`]: { kind: 'folder', isEmpty: false, bytes: 0, entries },
      },
      variables: { C: 'c' },
    },
  ),
  changes: { routes: { 'a.example': 'web:90' }, scale: { web: '3' }, data: ['/d'] },
})

function placesIn(value) {
  if (typeof value !== 'object' || value === null) return []
  return Object.keys(value).flatMap(key => [[value, key], ...placesIn(value[key])])
}

function damaged(seed) {
  const below = seededBelow(seed)
  const pick = list => list[below(list.length)]
  const request = JSON.parse(REQUEST)
  const places = placesIn(request)
  for (let count = 1 + below(3); count > 0; count--) {
    const [parent, key] = pick(places)
    const value = below(4) === 0 ? parent[key] : structuredClone(pick(VALUES))
    Object.defineProperty(parent, below(3) === 0 ? pick(KEYS) : key, {
      value,
      enumerable: true,
      configurable: true,
    })
  }
  return JSON.parse(JSON.stringify(request))
}

function faultsOf({ project, changes }, running) {
  let choices = NO_CHOICES
  try {
    choices = applyChoices(NO_CHOICES, changes)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
  }
  imagesOf(project?.compose)
  sourcesOf(project?.compose, FOLDER)
  const translation = translate({ project, choices, number: 2, running, dataPaths: [], images: {} })
  const { units, notes, refusals } = printOf(translation)
  const faults = [...notes, ...refusals].filter(line => /\p{Cc}/u.test(line))
  if ((translation.revision === undefined) === (refusals.length === 0)) faults.push('no single end')
  for (const [name, text] of Object.entries(units)) {
    faults.push(nameProblem(name) ?? optionsProblem(parseUnit(text)))
    faults.push(...text.split('\n').filter(line => line.startsWith('Exec') && !OUR_LINE.test(line)))
  }
  return { faults: faults.filter(fault => fault !== undefined), revision: translation.revision }
}

t.test('a damaged request is refused or gives sound units, and never throws', async t => {
  const running = faultsOf(JSON.parse(REQUEST)).revision
  t.equal(running.services.length, 3, 'the whole request is taken')
  const found = []
  let taken = 0
  for (let seed = 1; seed <= ROUNDS && found.length < 5; seed++) {
    try {
      const { faults, revision } = faultsOf(damaged(seed), running)
      found.push(...faults.map(fault => `seed ${seed}: ${fault}`))
      if (revision !== undefined) taken++
    } catch (error) {
      found.push(`seed ${seed}: ${error.stack}`)
    }
  }
  t.strictSame(found, [])
  t.ok(taken > ROUNDS / 20 && taken < ROUNDS / 2, `both ends are met: ${taken} are taken`)
})
