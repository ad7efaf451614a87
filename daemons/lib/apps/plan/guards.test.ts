import t from 'tap'
import { projectOf } from '../../../../test/lib/apps/revisions.ts'
import { NO_PROXY } from '../ingress/records.ts'
import { allRoutes, withGuardsOf, withoutOpenRevisions } from '../ingress/rules.ts'
import { ingressOf } from '../ingress/status.ts'
import { wantsOf } from '../ingress/wants.ts'
import { printOf } from '../translate/print.ts'
import { planOf } from './plan.ts'
import { planRollback } from './rollback.ts'

const WEB = { healthcheck: { test: ['CMD', 'true'] }, scale: 0 }
const VIEW = {
  units: new Map(),
  states: new Map(),
  machines: new Map([['aa', { id: 'aa', name: 'core-1', metadata: {} }]]),
}
const OPEN = { from: 'a.orlop.org', to: 'web:80' }
const GUARDED = { ...OPEN, users: ['ann:hunter2'] }
const TERMS = "(Let's Encrypt, under its terms)"

function plan(entries, { app, apps = [], name = 'shop', web, proxies, top, ...choices } = {}) {
  const project = projectOf({ web: { ...WEB, ...web } }, { app: name, top: { 'x-routes': entries, ...top } })
  const request = { project, choices: { routes: {}, scale: {}, data: [], ...choices } }
  const { body, revision } = planOf(request, { app, apps, view: VIEW, proxies }, {})
  const changes = body.changes.filter(({ name }) => name !== 'web').map(one => Object.values(one).join(' '))
  const notes = body.notes.filter(note => !note.startsWith('unlike in Compose'))
  return { ...body, changes, notes, stored: revision }
}

/** Returns the app after a deploy that has succeeded. */
function deployed(entries, options = {}) {
  const { stored, refusals } = plan(entries, options)
  if (stored === undefined) throw new Error(refusals.join())
  const { number } = stored
  const numbers = { good: number, target: number, last: number, before: number - 1 }
  const revisions = new Map([...(options.app?.revisions ?? []), [number, JSON.parse(JSON.stringify(stored))]])
  return {
    name: stored.app,
    index: 1,
    head: { phase: 'running', ...numbers, made: [], dataPaths: [] },
    revisions,
  }
}

t.test('the plan shows each rule and no password, and an unchanged file changes nothing', async t => {
  const entries = [
    { ...GUARDED, allow: ['192.0.2.0/24, 2001:DB8::1'], compress: 'true' },
    { from: 'www.orlop.org', redirect: 'A.orlop.org.' },
    { from: 'http://*.orlop.org', to: 'web:80' },
  ]
  const { stored, ...first } = plan(entries)
  t.strictSame(first.changes, [
    `+ https://a.orlop.org -> web:80, compressed, only from 192.0.2.0/24 or 2001:db8::1, with the password of ann ${TERMS}`,
    `+ https://www.orlop.org -> redirect to https://a.orlop.org ${TERMS}`,
    '+ http://*.orlop.org -> web:80',
  ])
  t.strictSame(stored.routes, [], 'an older proxy sees none of them')
  t.notMatch(JSON.stringify(stored), 'hunter2')
  const [hash] = stored.ruledRoutes[0].guard.logins.hashes
  t.notMatch(JSON.stringify([first, printOf({ revision: stored, notes: [], refusals: [] })]), hash)
  const app = deployed(entries)
  t.strictSame(plan(entries.toReversed(), { app }).changes, [])
  t.strictSame(plan(entries.with(0, { ...entries[0], users: 'ann:other' }), { app }).changes, [
    '~ https://a.orlop.org a new password',
  ])
  t.strictSame(plan(entries.slice(0, 2), { app }).changes, ['- http://*.orlop.org -> web:80'])
})

t.test('a mistake is refused with its entry and field', async t => {
  const cases = [
    [{ alow: ['192.0.2.1'] }, 'alow: this field is unknown. Did you mean allow?'],
    [{ 'x-users': null }, 'x-users: this field is unknown'],
    ...[null, '', []].flatMap(empty => [
      [{ allow: empty }, 'allow: it is empty'],
      [{ users: empty }, 'users: it is empty'],
    ]),
    [{ allow: ['192.0.2.1', ''] }, 'allow: "" is not an address'],
    [{ allow: ['192.0.2.0/33'] }, 'allow: "192.0.2.0/33" is not an address'],
    [{ users: ['ann:hunter2', 'bob:'] }, 'users: item 2 has an empty password'],
    [{ users: ['hunter2'] }, 'users: item 1 is not NAME:PASSWORD'],
    [{ users: [{ ann: 'hunter2' }] }, 'users: item 1 is not NAME:PASSWORD'],
    [{ users: ['ann:hunter2\n'] }, 'users: item 1 has a password that no browser can send'],
    [{ users: ['ann:$$2y$$05$$hunter2'] }, 'users: item 1 has a hash'],
    [{ users: ['ann:hunter2', 'ann:b'] }, 'users: item 2 repeats a name'],
    [{ ...GUARDED, from: 'http://a.orlop.org' }, 'users: on http:// everybody on the way'],
    [{ compress: 'yes' }, 'compress: it is not true or false'],
    [{ to: 'wbe:80' }, 'to: wbe:80 names no service (did you mean web?)'],
    [{ to: 80 }, 'to: it names no service'],
    [{ redirect: 'b.orlop.org' }, 'to: an entry needs either to or redirect'],
    [{ to: undefined, redirect: 'b.orlop.org/path' }, 'redirect: it is not a host'],
    [{ to: undefined, redirect: 'b.orlop.org code 200' }, 'redirect: it is not a host'],
    [{ to: undefined, redirect: 'http://a.orlop.org' }, 'redirect: it leads in a circle'],
    [{ from: 'B.orlop.org/' }, 'from: another route has this host and path'],
    [{ from: 'a.*.orlop.org' }, 'from: it is not a host'],
    [{ from: 'b.orlop.org/admin', users: ['ann:hunter2'] }, 'users: it would guard all of b.orlop.org'],
  ]
  for (const [fields, refusal] of cases) {
    const entry = JSON.parse(JSON.stringify({ ...OPEN, ...fields }))
    const { refusals } = plan([{ ...OPEN, from: 'b.orlop.org' }, entry])
    const said = refusals.map(line =>
      line.replace(/^x-routes entry 2( \(\S+\))?, /, '').slice(0, refusal.length),
    )
    t.strictSame(said, [refusal])
    t.notMatch(refusals.join(), 'hunter2')
  }
  t.match(plan({ ...OPEN }).refusals, [/^x-routes: it is not a list/])
  t.match(plan(['a.orlop.org=web']).refusals, [/^x-routes entry 1: it is not a mapping/])
  t.match(plan([GUARDED, { ...OPEN, from: 'a.orlop.org/b', allow: '::1' }]).refusals, [/in another way/])
  t.match(plan([{ ...OPEN, allow: '::1' }], { trustedProxies: ['::/0'] }).refusals, [/claim an allowed/])
  t.match(plan(undefined, { top: { 'x-route': [OPEN] } }).notes, [/^x-route has no effect/])
})

t.test('redirects must end, also through paths, wildcards and other apps', async t => {
  const to = (from, redirect) => ({ from: `http://${from}`, redirect })
  t.match(plan([to('a.test', 'b.test'), to('b.test/x', 'a.test')]).refusals, [/b.test -> a.test -> b.test/])
  t.match(plan([to('*.test', 'www.test')]).refusals, [/circle/])
  t.strictSame(plan([to('a.test/x', 'b.test'), to('b.test/y', 'a.test')]).refusals, [])
  const apps = [deployed([to('b.test', 'a.test')], { name: 'other' })]
  t.match(plan([to('a.test', 'b.test')], { apps }).refusals, [/^x-routes \(a.test\): .* in a circle/])
})

t.test('a flag overrules to and keeps the rules, and never outlives a guard', async t => {
  const routes = { 'http://A.orlop.org': 'web:81', 'a.orlop.org/api': 'web:82' }
  const app = deployed([GUARDED], { routes })
  const stored = app.revisions.get(1)
  t.strictSame(
    stored.ruledRoutes.map(({ path, isPlain, target, guard }) => [path, isPlain, target, guard.users]),
    [
      ['', false, 81, ['ann']],
      ['/api', false, 82, ['ann']],
    ],
  )
  t.notMatch(JSON.stringify([stored.routes, stored.choices.routes]), 'orlop.org')
  t.match(plan([GUARDED], { app }).notes, [
    /^--route http:\/\/a.orlop.org=web:81 is remembered, and overrules/,
  ])
  t.match(plan([GUARDED], { app, routes: { 'a.orlop.org': '' } }).changes, [/^~ \S+ -> web:80, only with/])
  t.match(plan(undefined, { app }).refusals, [/^--route a.orlop.org\/api: a.orlop.org is guarded/, /guarded/])
  t.ok(plan([OPEN], { app }).notes.includes('a.orlop.org LOSES ITS GUARD, and is open to all'))
  const left = deployed(undefined, { app, routes: { 'a.orlop.org': '', 'a.orlop.org/api': '' } })
  t.strictSame(left.revisions.get(2).choices, { routes: {}, scale: {}, data: [] })
})

t.test('a guarded host belongs to one app', async t => {
  const wild = { from: 'http://*.orlop.org', to: 'web:80' }
  const beside = (theirs, ours) => plan([ours], { apps: [deployed([theirs], { name: 'other' })] }).refusals
  const path = { ...OPEN, from: 'A.orlop.org./api' }
  t.match(beside(path, GUARDED), [/guard a whole host, and the app other has the route a.orlop.org\/api/])
  t.match(beside(GUARDED, path), [/the app other guards all of a.orlop.org/])
  t.match(beside({ ...wild, allow: '::1' }, OPEN), [/the app other guards all of \*.orlop.org/])
  t.match(beside(OPEN, { ...wild, allow: '::1' }), [/guard a whole host/])
  t.strictSame(beside(wild, GUARDED), [])
  const { routes } = wantsOf([deployed([path], { name: 'other' }), deployed([GUARDED])])
  t.strictSame(
    routes.map(({ app }) => app),
    ['shop'],
    'also if an older appd has let another in',
  )
})

t.test('the plan names each way that passes by a guard, also when there is nothing to do', async t => {
  const port = (published, target, more) => ({ published: `${published}`, target, ...more })
  const ports = [port(81, 80), port(82, 80, { mode: 'host' }), port(83, 83), port(84, 84, { host_ip: '::1' })]
  const entries = [GUARDED, { ...OPEN, from: 'b.orlop.org' }]
  const app = deployed(entries, { web: { ports } })
  t.strictSame(
    plan(entries, { app, web: { ports } }).reminders,
    ['port 83 -> web:83', 'port 82 -> web:80', 'b.orlop.org -> web:80'].map(
      way => `${way} passes by the guard of a.orlop.org`,
    ),
  )
  t.strictSame(plan([], { app, web: { ports } }).reminders, [
    'port 81 opens web WITHOUT THE GUARD that it has now',
  ])
})

t.test(
  'a guard holds from the start of its roll-out, and until the end of the one that lifts it',
  async t => {
    const plain = { ...OPEN, from: 'http://a.orlop.org' }
    const app = deployed([GUARDED], { app: deployed([plain, { ...OPEN, from: 'a.orlop.org/old' }]) })
    const during = head =>
      wantsOf([{ ...app, head: { ...app.head, ...head } }]).routes.map(one => [one.guard?.users, one.isPlain])
    const both = [
      [['ann'], false],
      [['ann'], false],
    ]
    t.strictSame(during({ phase: 'preparing', good: 1, target: 2 }), both)
    t.strictSame(during({ phase: 'returning', good: 1, target: 1, failure: { revision: 2 } }), both)
    t.strictSame(during({ phase: 'watching', good: 2, target: 1 }), both)
  },
)

t.test('a rollback never lifts a guard, and a restore keeps those of today', async t => {
  const wild = { from: 'http://*.orlop.org', to: 'web:80' }
  const guarded = { ...OPEN, allow: '::1' }
  for (const earlier of [OPEN, wild]) {
    const app = deployed([guarded], { app: deployed([earlier]) })
    t.throws(
      () => planRollback(app, {}, { view: VIEW, apps: [] }),
      /revision 1 would serve a.orlop.org without its guard/,
    )
    const all = [...app.revisions.values()]
    t.strictSame(withoutOpenRevisions(app.head, all), all.slice(1))
    t.strictSame(withoutOpenRevisions({ ...app.head, phase: 'rolling' }, all), all)
    const restored = withGuardsOf(app.revisions.get(2), app.revisions.get(1))
    t.strictSame(restored.routes, [])
    t.strictSame(allRoutes(restored).find(({ host }) => host === 'a.orlop.org').guard, { allow: ['::1'] })
  }
  const app = deployed([{ ...guarded, compress: true }], { app: deployed([guarded]) })
  t.match(planRollback(app, {}, { view: VIEW, apps: [] }).plan.changes, [{ detail: /^-> web:80, only from/ }])
  t.equal(withGuardsOf(app.revisions.get(2), app.revisions.get(1)), app.revisions.get(1))
})

t.test('a rollback says that it brings a replaced password back', async t => {
  const notesAfter = entry =>
    planRollback(deployed([entry], { app: deployed([GUARDED]) }), {}, { view: VIEW, apps: [] }).plan.notes
  t.strictSame(notesAfter({ ...OPEN, users: 'ann:new' }), [
    'a.orlop.org GETS BACK THE PASSWORDS AND ADDRESSES of revision 1',
  ])
  t.strictSame(notesAfter({ ...GUARDED, compress: true }), [])
})

t.test('new rules are refused while a proxy lacks them, and rules that run are its trouble', async t => {
  const proxies = { having: ['core-1'], lacking: [], withoutRules: ['core-1'] }
  t.strictSame(plan([OPEN], { proxies }).refusals, [])
  for (const entry of [GUARDED, { ...OPEN, compress: true }])
    t.match(plan([entry], { proxies, app: deployed([OPEN]) }).refusals, [
      /^x-routes: the proxy on core-1 knows/,
    ])
  const app = deployed([GUARDED])
  t.strictSame(plan([{ ...OPEN, users: 'ann:new' }], { proxies, app }).refusals, [])
  const reports = new Map([['aa', { ...NO_PROXY, isInstalled: true, knowsChoices: true }]])
  t.match(ingressOf(app, VIEW, { reports, orders: new Map() }).troubles, [
    /core-1 needs an update: it does not/,
  ])
})
