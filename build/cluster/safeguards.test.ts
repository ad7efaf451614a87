import t from 'tap'
import { unsetLines } from './safeguards.ts'

t.test('create says what a cluster lacks to be left alone', async t => {
  t.strictSame(unsetLines(true, 3, { backups: {}, alerts: { to: [] } }), [
    'The data of apps is backed up to another machine. Still unset:',
    '  an off-site place: orlop backups --to s3:https://HOST/BUCKET --kit FILE',
    '  alerts: orlop alerts --to URL',
    '  a ping that notices a dead cluster: orlop alerts --ping URL',
    'To have an app restored by itself when the machine with its data dies: orlop backups APP --failover 5m',
  ])
  const all = { backups: { offsite: 'rest:https://host' }, alerts: { to: [{}], ping: {} } }
  t.strictSame(unsetLines(true, 1, all), [])
  t.match(unsetLines(true, 1, {})[0], /to the same disk/)
  t.match(unsetLines(false, 3, all), ['Still unset:', /^ {2}backups: add backup to the extensions/])
})

t.test('DNS is advised where it helps', async t => {
  const advises = (machines, dns) =>
    unsetLines(true, machines, { dns }).some(line => line.includes('orlop dns --provider'))
  t.strictSame(
    [advises(3, {}), advises(1, {}), advises(3, { provider: 'hetzner' }), advises(3)],
    [true, false, false, false],
  )
})
