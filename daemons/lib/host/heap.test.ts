import { setImmediate as turn } from 'node:timers/promises'
import { GCProfiler, getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { keepHeapSmall } from './heap.ts'

/** Two semi-spaces of 4 MiB. Without the bound they reach 32 MiB each. */
const SPACE_BYTES = 8 * 1024 * 1024
/** A turn allocates far less than a semi-space, so each collection is looked at before the next. */
const TURN_OBJECTS = 2000
const TURNS = 200
/** Less than a page of V8's heap. */
const NEARLY_FULL_BYTES = 32 * 1024

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc')
const newSpace = () => getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')

/** V8 takes a page only when it needs it, so a space may lack a few of its capacity, which is a power of two. */
const whole = bytes => 2 ** Math.round(Math.log2(bytes))

/** Shrinks the new space to its first size, as V8 does in an idle process. */
const shrink = () => collect({ type: 'major', execution: 'sync', flavor: 'last-resort' })

/** Returns the list with more objects at its head. */
function longer(list, objects) {
  for (let count = 0; count < objects; count++) list = { list, inner: { count, words: [count] } }
  return list
}

/** Allocates long-lived objects over many turns of the event loop, as requests do. */
async function requests() {
  let list = null
  for (let turns = 0; turns < TURNS; turns++) {
    list = longer(list, TURN_OBJECTS)
    await turn()
  }
}

/** Allocates as much in one turn, once the last collection has been looked at. Node reports it two turns late. */
async function burst() {
  await turn()
  await turn()
  longer(null, TURNS * TURN_OBJECTS)
}

/** Collects while a semi-space is full of living objects. V8 then gives all its pages to the old space. */
function releaseHalf() {
  let list = null
  collect()
  while (newSpace().space_available_size > NEARLY_FULL_BYTES) list = longer(list, 100)
  collect()
  return list
}

/**
 * Returns the largest size of the new space after a scavenge of the work. At other moments the size depends on timing:
 * V8 lets the space overflow while it marks the old one.
 */
async function largestDuring(work) {
  const profiler = new GCProfiler()
  profiler.start()
  await work()
  const sizes = profiler
    .stop()
    .statistics.filter(({ gcType }) => gcType === 'Scavenge')
    .flatMap(({ afterGC }) => afterGC.heapSpaceStatistics)
    .filter(({ spaceName }) => spaceName === 'new_space')
    .map(({ spaceSize }) => spaceSize)
  return Math.max(...sizes)
}

// Loading tap may have grown the space already.
shrink()
keepHeapSmall()

t.test('the space for new objects stays small, however much lives on', async t => {
  t.equal(whole(await largestDuring(requests)), SPACE_BYTES)
})

t.test('it grows back after V8 has shrunk it', async t => {
  shrink()
  t.ok(newSpace().space_size < SPACE_BYTES / 2, 'it has shrunk')
  t.equal(whole(await largestDuring(requests)), SPACE_BYTES)
})

t.test('it does not grow because one half was released', async t => {
  releaseHalf()
  t.equal(whole(newSpace().space_size), SPACE_BYTES / 2, 'one half is left')
  t.equal(whole(await largestDuring(burst)), SPACE_BYTES)
})
