import t from 'tap'
import { MemoryDisk } from '../../../test/lib/etcd/wal/memory-disk.ts'
import { WatchedDisk } from './watched-disk.ts'

t.test('calls that hang leave a thread for name lookups, and the rest follow in order', async t => {
  const disk = new MemoryDisk()
  const watched = new WatchedDisk({ disk, now: () => 0 }, t.fail)
  const answered: number[] = []
  disk.holds = () => true
  for (let at = 0; at < 6; at++) watched.makeFolder(`f${at}`, () => void answered.push(at))
  disk.run()
  t.equal(disk.counts.get('makeFolder'), 3)
  t.strictSame([watched.tick(), watched.tick()], [1, 2])
  disk.holds = () => false
  while (disk.step()) {}
  t.strictSame(answered, [0, 1, 2, 3, 4, 5])
  t.equal(watched.tick(), 0)
})
