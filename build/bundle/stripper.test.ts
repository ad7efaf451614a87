import { readFile } from 'node:fs/promises'
import t from 'tap'
import { blankStripper } from './stripper.ts'

t.test('only a large module in base64 is overwritten', async t => {
  const [small, large] = [100, 1 << 20].map(length => 'AGFzbQ'.padEnd(length, 'x'))
  const around = middle => `f("${small}") g("${large}\0") h("${middle}") rest`
  const binary = Buffer.from(around(large))
  t.equal(blankStripper(binary), large.length)
  t.ok(binary.toString() === around('A'.repeat(large.length)))
  t.equal(blankStripper(binary), 0)
})

t.test('the pinned Node has one', async t => {
  const binary = await readFile(process.execPath)
  t.strictSame([blankStripper(binary) > 2e6, blankStripper(binary)], [true, 0])
})
