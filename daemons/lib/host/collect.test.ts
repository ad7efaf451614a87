import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'

/** Does a burst of work, and prints how far the heap shrinks after it. */
const PROGRAM = `import { getHeapStatistics } from 'node:v8'
import { giveBackWhenQuiet } from '${new URL('collect.ts', import.meta.url)}'
const size = () => getHeapStatistics().total_physical_size / 2 ** 20
giveBackWhenQuiet(20)
let kept = Array.from({ length: 150_000 }, (_, at) => ({ at }))
kept = undefined
const [busy, grown] = [process.argv[1] === 'busy', size()]
let looks = 0
setInterval(() => {
  for (const end = performance.now() + (busy ? 50 : 0); performance.now() < end; );
  if (++looks < (busy ? 15 : 1000) && grown - size() < 6) return
  console.log(grown - size())
  process.exit()
}, 20)`

async function mibGivenBack(manner) {
  const words = ['--no-memory-reducer', '--input-type=module', '--eval', PROGRAM, manner]
  return Number((await promisify(execFile)(process.execPath, words)).stdout)
}

t.test('a quiet process gives back what a burst has left, and a busy one is not stopped for it', async t => {
  const [quiet, busy] = [await mibGivenBack('quiet'), await mibGivenBack('busy')]
  t.ok(quiet >= 6, `${quiet} MiB when quiet`)
  t.ok(busy < quiet / 2, `${busy} MiB when busy`)
})
