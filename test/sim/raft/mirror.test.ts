import t from 'tap'
import { NO_TERM } from '../../../daemons/etcd/raft/log.ts'
import type { Entry } from '../../../daemons/etcd/raft/types.ts'
import { Mirror } from './mirror.ts'

t.test('a snapshot that is not given out yet takes no commit back (seed 477767356)', async t => {
  const entries = [1, 2, 3, 4].map(index => ({ index, term: 1, data: new Uint8Array() }) as Entry)
  const mirror = new Mirror(undefined, entries)
  const [held, hidden] = [() => 1, () => NO_TERM]
  t.equal(mirror.commitAt(3, held), 3)
  t.equal(mirror.commitAt(9, hidden), 3, 'entry 4 was never compared')
  t.equal(mirror.commitAt(2, held), 2, 'a core that does take its commit back is still seen')
})
