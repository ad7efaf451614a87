// The builder shares its disk with etcd and the apps.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { afterNodesFix } from './builder.ts'

/** Runs a night with a fix, and returns its failure and what it has done to the disk. */
async function nightWith(t, freeGb, { cacheGb = 0, fillsUp = false } = {}) {
  const { debian, served, night } = await afterNodesFix(t)
  debian.upload('sudo', debian.now, false)
  const disk = { freeGb, cacheGb }
  const done = new Set()
  const signed = (await served.channel()).version
  const [, , failure] = await night(served, {
    freeBytes: async () => disk.freeGb * 1e9,
    async emptyCache() {
      Object.assign(disk, { freeGb: disk.freeGb + disk.cacheGb, cacheGb: 0 })
      done.add('empty')
    },
    async builder(job) {
      done.add(job.isLookOnly ? 'look' : 'build')
      if (job.isLookOnly || !fillsUp) return await debian.builder(job)
      disk.freeGb = 0
      throw new UserError('no space left')
    },
  })
  t.ok((await served.channel()).version > signed, 'the channel is signed')
  return [[...done], failure]
}

const short = gb => `the disk of core-01 has ${gb} GB free, and a build needs 4.0 GB; make room`

t.test('nothing is downloaded to a disk that is nearly full', async t => {
  t.strictSame(await nightWith(t, 0.5), [['empty'], short('0.5')])
})

t.test('with more room it finds the fixes that wait, and builds nothing', async t => {
  t.strictSame(await nightWith(t, 3), [['look', 'empty'], short('3.0')])
})

t.test('the cache makes way for a build', async t => {
  t.strictSame(await nightWith(t, 1.9, { cacheGb: 2.5 }), [['empty', 'look', 'build'], undefined])
})

t.test('a disk that fills up during the build gets the room of the cache back', async t => {
  t.strictSame(await nightWith(t, 5, { fillsUp: true }), [['look', 'build', 'empty'], 'no space left'])
})
