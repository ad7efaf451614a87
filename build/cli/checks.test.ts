import t from 'tap'
import { checkLines, judgeDisk, judgeMemory } from './checks.ts'

const GIB = 2 ** 30

t.test('memory is compared with the machines that are still to start', async t => {
  t.equal(judgeMemory(4 * GIB, 3).status, 'ok')
  t.match(judgeMemory(3 * GIB, 3), { status: 'warning', cure: '--instances 2' })
  t.match(judgeMemory(2 * GIB, 1, 4096), { status: 'failed', cure: 'vm_memory' })
  t.equal(judgeMemory(GIB / 2, 0).status, 'warning')
})

t.test('folders on one disk add up', async t => {
  const places = [
    { variable: 'A', folder: '/a', bytes: 2e9 },
    { variable: 'B', folder: '/b', bytes: 1e9 },
  ]
  t.equal(judgeDisk(3e9, places).status, 'ok')
  t.strictSame(checkLines(judgeDisk(2.5e9, places)), [
    'failed   disk    2.5 GB free, about 3.0 GB needed in /a, /b',
    '                 fix: free 500.0 MB, or move A, B to a larger disk',
  ])
})
