import t from 'tap'
import { overviewOf } from '../../daemons/fleetctl/dashboard/overview.ts'
import { goneAfter } from '../../daemons/fleetctl/dashboard/seen.ts'
import { idOf, seenOf } from './seen.ts'

const WAITING = { version: '0.1.0', update: { operation: 'UPDATED_NEED_REBOOT', newVersion: '0.2.0' } }

t.test('an update, from its download to the last machine', async t => {
  const seen = seenOf(3)
  const set = (at, facts) => seen.facts.set(idOf(at), { facts })
  const shown = () => {
    const { update, verdict, machines } = overviewOf(seen, 0)
    return [
      update && `${update.done}/${update.total}`,
      verdict.text,
      ...machines.map(({ notes }) => notes.join(', ')),
    ]
  }
  set(0, { version: '0.1.0', update: { operation: 'DOWNLOADING', newVersion: '0.2.0', progress: 0.5 } })
  seen.machines[2].metadata = { 'orlop.drained': 'yes' }
  t.strictSame(shown(), ['0/3', '3 machines, 0 apps: all is well', 'downloads 0.2.0, 50 %', '', 'drained'])

  delete seen.machines[2].metadata
  set(0, { version: '0.2.0' })
  set(1, { ...WAITING, restart: 'draining: waiting for shop.web' })
  set(2, { ...WAITING, restart: 'other machines have the reboot lock' })
  seen.listing.lockHolders = [idOf(1)]
  t.strictSame(shown(), [
    '1/3',
    '3 machines, 0 apps: core-1 restarts into 0.2.0',
    '',
    '0.2.0 waits for a reboot (draining: waiting for shop.web), holds the reboot lock',
    '0.2.0 waits for a reboot (other machines have the reboot lock)',
  ])
  set(1, { version: '0.2.0', restart: 'the reboot lock is kept: waiting for shop.db' })
  t.match(shown(), ['1/3', /core-1 restarts/, '', 'the reboot lock is kept: waiting for shop.db'])

  set(1, { version: '0.2.0' })
  seen.listing.lockHolders = [idOf(2)]
  const up = seen.machines.slice(0, 2)
  Object.assign(seen, { gone: goneAfter(seen, up, 0), machines: up })
  seen.facts.delete(idOf(2))
  t.strictSame(shown(), ['2/3', 'core-2 is unreachable', '', '', 'unreachable, holds the reboot lock'])
  t.equal(overviewOf(seenOf(3), 0).update, undefined)
})
