// An image as the installer writes it to a disk with sectors of 4096 bytes, read by other people's programs.

import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import t from 'tap'
import { withDisk } from '../../build/disk/host/read.ts'
import { makeFat, readFatFile } from '../../build/fs/host/fat.ts'
import { withLargeSectors } from '../../update-engine/install/large-sectors.ts'
import { decodeInstallList, PIECE_BYTES } from '../../update-engine/install/pieces.ts'
import { unpackPieces } from '../../update-engine/install/unpack.ts'
import { writeDisk } from '../../update-engine/install/write.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { smallDisk } from './lib/disk.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const SECTOR = 4096
/** Across pieces, with a piece of zeros inside; empty; at the edges of a cluster; and more names than a cluster holds. */
const FILES = new Map<string, Buffer>([
  ['a/initrd', Buffer.concat([randomBytes(3 << 20), Buffer.alloc(5 << 20), randomBytes(77)])],
  ['a/empty', Buffer.alloc(0)],
  ['EFI/BOOT/BOOTX64.EFI', randomBytes(SECTOR)],
  ['top', randomBytes(SECTOR + 1)],
  ...Array.from(
    { length: 9 },
    (_, index) => [`grub/${'long name '.repeat(20)}${index}`, randomBytes(9)] as const,
  ),
])

t.test('the table and the ESP are recreated, and all else stays', async t => {
  const { raw, out, make, context, parts } = await smallDisk(t)
  const { tools } = context
  const { esp, gpt } = await withDisk(raw, tools, async disk => ({
    esp: disk.partition('ESP'),
    gpt: disk.gpt,
  }))
  const files = new Map([...FILES].map(([path, bytes]) => [path, { kind: 'bytes' as const, bytes }]))
  await makeFat(tools, { image: raw, ...esp, label: 'ESP', serial: '12345678', time: parts.time, files })
  const [, , install = '', json = ''] = await make('pxe')
  const own = decodeInstallList(await readFile(json), json)
  const pieces = unpackPieces(own, await readFile(install))
  const { list, piece } = withLargeSectors({ list: own, piece: index => pieces.get(index) })

  const image = await readFile(raw)
  const disk = Buffer.alloc(image.length, 'old data')
  await writeDisk(
    {
      size: disk.length,
      read: async (at, size) => disk.subarray(at, at + size),
      write: async (at, bytes) => disk.set(bytes, at),
      flush: async () => {},
    },
    {
      list,
      read: async index => piece(index) ?? image.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES),
      progress: () => {},
    },
  )
  const rest = [esp.offset + esp.size, disk.length - (1 << 20)] as const
  t.ok(disk.subarray(...rest).equals(image.subarray(...rest)), 'roots, OEM and STATE')
  t.equal(disk.indexOf('EFI PART'), SECTOR, 'no table for small sectors is left')
  const last = disk.length / SECTOR - 1
  for (const [own, other] of [
    [1, last],
    [last, 1],
  ] as const) {
    const header = Buffer.from(disk.subarray(own * SECTOR, own * SECTOR + 92))
    const number = (bytes: Buffer, at: number) => Number(bytes.readBigUInt64LE(at))
    const entries = disk.subarray(number(header, 72) * SECTOR).subarray(0, 128 * 128)
    t.strictSame(
      [24, 32, 40, 48].map(at => number(header, at)),
      [own, other, 6, last - 5],
    )
    const sums = [header.readUInt32LE(16), header.readUInt32LE(88)]
    t.strictSame(sums, [crc32(header.fill(0, 16, 20)), crc32(entries)])
    t.strictSame(
      gpt.partitions.map((_, index) => [
        number(entries, index * 128 + 32) * 8,
        number(entries, index * 128 + 40) * 8 + 7,
      ]),
      gpt.partitions.map(({ firstLba, lastLba }) => [firstLba, lastLba]),
    )
  }

  const path = join(out, 'esp.img')
  await writeFile(path, disk.subarray(esp.offset, esp.offset + esp.size))
  t.equal(disk.readUInt16LE(esp.offset + 11), SECTOR)
  for (const [name, bytes] of FILES)
    t.ok(bytes.equals(await readFatFile(tools, path, 0, name)), name.slice(-24))
})
