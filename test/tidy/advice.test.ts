// Each command that a message, an alert, the dashboard or a help tells somebody to type is accepted as printed, and works
// where it is read.

import t from 'tap'
import { FILLINGS, fillingsOf, NO_ADVICE, UNJUDGED } from './advice/exceptions.ts'
import { type Advice, adviceIn } from './advice/find.ts'
import { PROGRAMS, whyRefused } from './advice/judge.ts'
import { type Text, textsOf } from './advice/texts.ts'
import { listSources, type Source } from './sources.ts'

const PRODUCT = /^(build|daemons|update-engine|image)\/(?!.*\.(test\.ts|md|json|service|timer|path|conf)$)/
/** The messages of these folders are read on a laptop, which has only `orlop` and `fleetctl`. */
const FOR_LAPTOPS =
  /^(build\/cluster|daemons\/(fleetctl|apps(?!\/backup\/(snapshot|worker)\/main)|lib\/(alerts|apps|fixes|troubles)))\//
const ON_MACHINES = [
  ...PROGRAMS.filter(name => name !== 'orlop' && name !== 'fleetctl'),
  ...['journalctl', 'systemctl', 'networkctl', 'docker volume', 'docker network', 'docker kill'],
]
const MENTION = new RegExp(`npm |(${[...PROGRAMS, ...ON_MACHINES].join('|')}) `)

interface Found extends Advice {
  path: string
  place: string
}

/** Two tests read the same files. */
const read = new Map<Source, Text[]>()

function textsIn(source: Source): Text[] {
  if (!read.has(source))
    read.set(
      source,
      textsOf(source, expression => fillingsOf(source.path, expression)),
    )
  return read.get(source)!
}

function collect(sources: readonly Source[], programs: readonly string[]): Found[] {
  const found = sources.flatMap(source =>
    textsIn(source).flatMap(one =>
      adviceIn(one.text, programs).map(advice => ({
        ...advice,
        path: source.path,
        place: `${source.path}:${one.line}`,
      })),
    ),
  )
  return [...new Map(found.map(one => [`${one.place} ${one.text}`, one])).values()]
}

async function refusals(found: readonly Found[]): Promise<(Found & { why: string })[]> {
  const refused = []
  for (const one of found) {
    const why = await whyRefused(one.program, one.words)
    if (why !== undefined) refused.push({ ...one, why })
  }
  return refused
}

/** Other strings with these programs are run by the product itself. Each string of a trouble is shown. */
function misplaced(sources: readonly Source[]): string[] {
  return collect(
    sources.filter(({ path }) => FOR_LAPTOPS.test(path)),
    ON_MACHINES,
  )
    .filter(
      ({ path, before }) =>
        path.includes('/troubles/') || /(\b(see|run|use|try|type|by|that):? |`)(sudo )?$/i.test(before),
    )
    .filter(({ before }) => !/\bssh \S+ (sudo |\w+=\w+ )*$/.test(before))
    .map(({ place, text }) => `${place}: ${text}`)
}

const all = await listSources()
const sources = all.filter(({ path, text }) => PRODUCT.test(path) && MENTION.test(text))

t.test('the programs accept each command that the product prints', async t => {
  const found = collect(sources, PROGRAMS)
  t.comment(`${found.length} commands`)
  t.ok(found.length > 600, 'the finder still finds them')
  const refused = await refusals(found)
  const isExcused = ({ path, text }: Found) => NO_ADVICE[path]?.some(start => text.startsWith(start))
  t.strictSame(
    refused.filter(one => !isExcused(one)).map(({ place, text, why }) => `${place}: ${text}: ${why}`),
    [],
    'mend the message (operands in capitals will do), or see test/tidy/advice/exceptions.ts',
  )
  const stale = [
    ...Object.entries(NO_ADVICE).flatMap(([path, starts]) =>
      starts.filter(start => !refused.some(one => one.path === path && one.text.startsWith(start))),
    ),
    ...Object.entries(FILLINGS).flatMap(([path, holes]) =>
      Object.keys(holes).filter(
        hole => !sources.some(one => one.path === path && one.text.includes(`\${${hole}}`)),
      ),
    ),
  ]
  t.strictSame(stale, [], 'each exception is needed')
})

t.test('each program of the image has a parser here, or is known to lack one', async t => {
  const names = [
    ...Object.keys(JSON.parse(all.find(({ path }) => path === 'image/programs.json')!.text)),
    ...all.flatMap(({ path }) => /^image\/overlay\/usr\/bin\/(.+)/.exec(path)?.[1] ?? []),
  ]
  t.strictSame(names.filter(name => !PROGRAMS.includes(name)).sort(), UNJUDGED)
})

t.test("advice for a laptop says how to reach a machine's programs", async t => {
  t.strictSame(misplaced(sources), [], 'put `fleetctl ssh ID` or `orlop cluster ssh NAME` before it')
})

/** `#{` stands for the start of a template's hole. */
const sample = (literal: string, path = 'daemons/apps/a.ts') => [
  { path, text: `say(${literal.replaceAll('#{', '${')})` },
]

t.test('wrong advice is found, and so is advice that cannot be judged', async t => {
  const cases = {
    "'run fleetctl restroe shop'": /unknown command "restroe"/,
    '`fleetctl restore #{app} --data-onyl brings it back`': /unknown flag: --data-onyl/,
    '`see fleetctl move #{app}, then wait`': /do not fit 'APP MACHINE'/,
    "'see fleetctl ' + 'why a b'": /do not fit 'UNIT'/,
    "`#{late ? `run fleetctl undrain` : ''}`": /do not fit 'MACHINE'/,
    "`fleetctl backups #{all ? '--delete' : '--purge'}`": /unknown flag: --purge/,
    '`fleetctl #{verb} shop`': /unknown command/,
    '`orlop build --version #{version}#{more}`': /cannot be judged/,
    "'fleetctl apps shop 3 explains it'": /do not fit/,
    "'type `orlop cluster delete core-01`'": /unknown action 'delete'/,
    "'type `orlop cluster remove`'": /do not fit/,
    "'type `orlop cluster status --now`'": /--now is ignored/,
    "'`npm run orlop -- keys rotate`'": /do not fit/,
    "'`npm start --instances 1`'": /npm keeps/,
    "'orlop cluster fleetctl logs'": /do not fit/,
    "'orlop --local restore'": /do not fit/,
    "'orlop list-units'": /no command 'list-units'/,
    "'orlop serve token alice'": /--data is missing/,
    "'meshctl remove'": /usage: meshctl remove/,
    "'locksmithctl unlok'": /exit status 2/,
    "'etcdctl alarm disarm now'": /do not fit/,
    "'sudo slotctl set-active'": /do not fit/,
    "'sudo extensionctl add nfs'": /no command 'add'/,
    "'update_engine_client -state'": /-state/,
    "'sudo orlop-reset --all'": /has no --all/,
  }
  for (const [literal, why] of Object.entries(cases)) {
    const refused = await refusals(collect(sample(literal), PROGRAMS))
    t.match(refused[0]?.why ?? 'accepted', why, literal)
  }
  const right = collect(
    sample('`fleetctl restore #{app} 3 restores it; or \\`npm start -- --instances N\\``'),
    PROGRAMS,
  )
  t.strictSame(
    [right.map(({ words }) => words.join(' ')), await refusals(right)],
    [['restore § 3', 'up --instances N'], []],
  )
  t.equal(misplaced(sample("'see journalctl -u appd'")).length, 1)
  t.equal(misplaced(sample("'locksmithctl status'", 'daemons/lib/troubles/a.ts')).length, 1)
  t.strictSame(misplaced(sample('`see fleetctl ssh #{id} journalctl -u appd`')), [])
})
