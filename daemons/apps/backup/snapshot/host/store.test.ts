// The store on a disk that is a list of blocks, with a filefrag that may lie about it.

import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { useEnvironment } from '../../../../../test/lib/environment.ts'
import { isStoreUnlinked, makeStore, removeStore, type Store } from './store.ts'

const BACKING = { device: '254:6', sectors: 800 }
/** The blocks of the disk that the file really has. */
const TRUE_BLOCKS = [10, 11, 12, 40, 41, 42]
const BYTES = TRUE_BLOCKS.length * 4096

function listing(blocks: readonly number[]): string {
  const rows = blocks.map(
    (block, at) => `${at}: ${at * 8}..${at * 8 + 7}: ${block * 8}..${block * 8 + 7}: 8:`,
  )
  return `Filesystem type is: ef53
File size of cow is ${BYTES} (48 blocks of 512 bytes)
ext: logical_offset: physical_offset: length: expected: flags:
${rows.join('\n')}
cow: 2 extents found`
}

/** @param before what filefrag says until the file is immutable */
function storeWith(t: Test, before: readonly number[], after = before) {
  const folder = t.testdir({ before: listing(before), after: listing(after) })
  const program = (name: string, text: string) =>
    writeFileSync(`${folder}/${name}`, `#!/bin/sh\ncd '${folder}'\n${text}\n`, { mode: 0o755 })
  program('filefrag', '[ -e immutable ] && cat after || cat before')
  program('chattr', '[ $1 = +i ] && touch immutable || rm -f immutable')
  useEnvironment(t, { PATH: `${folder}:${process.env.PATH}` })
  const store: Store = {
    file: `${folder}/cow`,
    async map(table) {
      const file = readFileSync(store.file)
      const blocks = [...table.matchAll(/(\d+) linear \S+ (\d+)/g)].flatMap(([, length, start]) =>
        Array.from({ length: Number(length) / 8 }, (_, at) => TRUE_BLOCKS.indexOf(Number(start) / 8 + at)),
      )
      const bytes = blocks.map(at =>
        at < 0 ? Buffer.alloc(4096) : file.subarray(at * 4096, (at + 1) * 4096),
      )
      writeFileSync(`${folder}/device`, Buffer.concat(bytes))
      return { number: '253:2', node: `${folder}/device` }
    },
    unmap: async () => undefined,
  }
  return { store, left: () => ['cow', 'immutable'].filter(name => existsSync(`${folder}/${name}`)) }
}

t.test('the file is immutable for as long as its device exists', async t => {
  const { store, left } = storeWith(t, TRUE_BLOCKS)
  t.equal((await makeStore(BACKING, BYTES, store)).number, '253:2')
  t.strictSame(left(), ['cow', 'immutable'])
  await t.rejects(makeStore(BACKING, BYTES, store), { code: 'EEXIST' })
  await t.rejects(removeStore({ ...store, unmap: () => Promise.reject(new Error('busy')) }), /busy/)
  t.strictSame(left(), ['cow', 'immutable'])
  await removeStore(store)
  await removeStore(store)
  t.strictSame(left(), [])
})

t.test('a file that a person unlinks keeps its blocks until the device is gone', async t => {
  const { store } = storeWith(t, TRUE_BLOCKS)
  const isOpen = () =>
    readdirSync('/proc/self/fd')
      .map(fd => `/proc/self/fd/${fd}`)
      .some(link => existsSync(link) && readlinkSync(link) === `${store.file} (deleted)`)
  await makeStore(BACKING, BYTES, store)
  t.equal(isStoreUnlinked(store), false)
  rmSync(store.file)
  t.strictSame([isOpen(), isStoreUnlinked(store)], [true, true])
  await t.rejects(removeStore({ ...store, unmap: () => Promise.reject(new Error('busy')) }), /busy/)
  t.equal(isOpen(), true, 'while the device stays')
  await removeStore({ ...store, unmap: async () => void t.equal(isOpen(), true, 'while the device goes') })
  t.strictSame([isOpen(), isStoreUnlinked(store)], [false, false])
})

for (const [name, blocks, byte] of [
  ['in another file', [10, 11, 12, 50, 51, 52], 12_288],
  ['that begins too early', [9, 10, 11, 40, 41, 42], 0],
  ['that is too long', [10, 11, 12, 13, 41, 42], 12_288],
  ["in another's place", [40, 41, 42, 10, 11, 12], 0],
] as const)
  t.test(`an extent ${name} is refused`, async t => {
    await t.rejects(makeStore(BACKING, BYTES, storeWith(t, blocks).store), {
      message: `byte ${byte} of the reserved file is not where filefrag says`,
    })
  })

t.test('a file that has moved since it was marked is refused', async t => {
  const { store } = storeWith(t, TRUE_BLOCKS, [10, 11, 12, 50, 51, 52])
  await t.rejects(makeStore(BACKING, BYTES, store), /has moved/)
})
