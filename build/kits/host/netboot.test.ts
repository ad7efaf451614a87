import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { writeNetbootInitrd, writeNetbootKernel } from './netboot.ts'

const bytes = (text: string) => ({ kind: 'bytes' as const, bytes: Buffer.from(text) })

/** The file of an archive that begins there, and where the next thing may begin. */
function readArchive(archive: Buffer, at: number): { name: string; body: Buffer; end: number } {
  const number = (index: number) =>
    Number.parseInt(archive.toString('latin1', at + 6 + 8 * index, at + 14 + 8 * index), 16)
  t.equal(archive.toString('latin1', at, at + 6), '070701', `an archive at ${at}`)
  const [size, nameLength] = [number(6), number(11)]
  const start = at + Math.ceil((110 + nameLength) / 4) * 4
  const trailer = archive.indexOf('TRAILER!!!\0', start + size)
  let end = trailer + 'TRAILER!!!\0'.length
  while (archive[end] === 0) end++
  const name = archive.toString('latin1', at + 110, at + 110 + nameLength - 1)
  return { name, body: archive.subarray(start, start + size), end }
}

t.test("the slot's initrd as it is, the root's hash, the list for installers, and the root", async t => {
  const folder = t.testdir()
  // Holes, and a length that has to be padded.
  const content = Buffer.concat([Buffer.from('erofs'), Buffer.alloc(300_000), Buffer.from('tree!')])
  const path = join(folder, 'root.img')
  await writeFile(path, content)
  const root = {
    path,
    size: content.length,
    sha256: createHash('sha256').update(content).digest('hex'),
    dataSize: 5,
    verity: { rootHash: 'ab', salt: 'cd', dataBlocks: 7 },
  }
  const slot = { version: '1.2.3', root, vmlinuz: bytes('kernel'), initrd: bytes('packed') }
  const out = join(folder, 'one.initrd')
  await writeNetbootInitrd(out, { slot, time: 7, pieces: '{}\n' })
  const archive = await readFile(out)
  t.equal(archive.toString('latin1', 0, 6), 'packed')
  const verity = readArchive(archive, 8)
  t.match(verity, { name: 'root.verity', body: Buffer.from('ab cd 7\n') })
  t.equal(verity.end % 4, 0)
  const list = readArchive(archive, verity.end)
  t.match(list, { name: 'install.json', body: Buffer.from('{}\n') })
  const image = readArchive(archive, list.end)
  t.equal(image.name, 'root.img')
  t.ok(image.body.equals(content))
  t.equal(image.end, archive.length)

  await writeNetbootInitrd(join(folder, 'two.initrd'), { slot, time: 7, pieces: '{}\n' })
  t.ok((await readFile(join(folder, 'two.initrd'))).equals(archive), 'the same bytes')
  await writeNetbootKernel(join(folder, 'vmlinuz'), { slot, time: 7 })
  t.equal(await readFile(join(folder, 'vmlinuz'), 'utf8'), 'kernel')
})
