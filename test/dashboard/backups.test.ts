// The line about an app's backups, and their troubles.

import t from 'tap'
import { moveOf } from '#lib/troubles/apps.ts'
import { overviewOf } from '../../daemons/fleetctl/dashboard/overview.ts'
import { appOf, seenOf } from './seen.ts'

const NOW = Date.parse('2026-03-04T14:25:00Z')
const ago = minutes => ({ at: NOW - minutes * 60_000 })

function shown(more) {
  const seen = seenOf(2)
  const backups = { apps: [{ name: 'reader', everyMs: 900_000, problems: {}, ...more }] }
  seen.apps = { apps: [appOf('reader'), appOf('static')], unreadable: [], backups }
  const { verdict, apps } = overviewOf(seen, NOW)
  return [verdict.text, ...apps.map(({ level, backup }) => `${level}: ${backup}`)]
}

t.test('an app with data shows its last backup and test', async t => {
  const test = { ...ago(3000), services: { db: 'passed' }, hasFailed: false }
  t.strictSame(shown({ last: ago(4), offsite: ago(150), test }), [
    '2 machines, 2 apps: all is well',
    'good: Backup 4 min ago · off-site 2 hours ago · restore tested 2 days ago: passed',
    'good: undefined',
  ])
  t.strictSame(shown({ last: ago(0), test: { ...test, hasFailed: true } }).slice(0, 2), [
    'a restore of reader has failed its test',
    'bad: Backup just now · restore tested 2 days ago: failed',
  ])
  const services = { db: 'passed', web: 'files only' }
  t.match(shown({ last: ago(4), test: { ...test, services } })[1], /: passed, but web files only$/)
  t.equal(shown({})[1], 'good: No backup yet')
  t.equal(shown({ everyMs: 0 })[1], 'good: Backups are off')
  t.equal(shown({ everyMs: 0, last: ago(9) })[1], 'good: Backup 9 min ago, now off · not tested yet')
})

t.test('it shows what a restore would lose, and a log that is behind', async t => {
  const [last, loss] = [ago(4), { pointAt: ago(4).at }]
  t.equal(shown({ last, loss })[1], 'good: Backup 4 min ago · a restore would lose 4 min · not tested yet')
  t.equal(
    shown({ last, loss: { ...loss, isLogCurrent: true } })[1],
    'good: Backup 4 min ago · a restore would lose under 3 s of PostgreSQL, and 4 min of other data · not tested yet',
  )
  const problems = { log: { since: ago(3).at, why: 'appd on core-03 does not answer' } }
  t.strictSame(shown({ last, loss: { ...loss, logAt: ago(3).at }, problems }).slice(0, 2), [
    "PostgreSQL's log of reader is behind",
    'warn: Backup 4 min ago · a restore would lose 3 min of PostgreSQL, and 4 min of other data · not tested yet',
  ])
})

t.test('a move, a restore and a rollback are called so', async t => {
  const moves = [
    { phase: 'preparing', transfer: 'move' },
    { phase: 'preparing', transfer: 'restore' },
    { phase: 'rolling', good: 2 },
    { phase: 'rolling', target: 2 },
  ]
  t.strictSame(
    moves.map(more => moveOf(appOf('reader', more))),
    ['moving its data', 'restoring its data', 'rolling back to revision 1', 'rolling out revision 2'],
  )
})
