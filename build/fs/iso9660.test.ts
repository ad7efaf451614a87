import t from 'tap'
import { DISC_SECTOR, planDisc } from './iso9660.ts'

const files = new Map([
  ['.disk/info', 12],
  ['boot/grub/grub.cfg', 5000],
  ['boot/grub/bios.img', 30_000],
  ['boot/grub/uefi.img', 8 << 20],
  ['orlop/initrd', 170_000_000],
])
const boot = { bios: 'boot/grub/bios.img', uefi: 'boot/grub/uefi.img' }
const { head, sectors, end } = planDisc({ label: 'ORLOP', time: 1_700_000_000, files, boot })
const at = (sector: number) => head.subarray((sector - 16) * DISC_SECTOR, (sector - 15) * DISC_SECTOR)

/** `walk` lists the files below a folder as a reader finds them: path → [sector, bytes]. */
function walk(sector: number, above = ''): [string, number[]][] {
  const folder = at(sector)
  const found: [string, number[]][] = []
  for (let here = 0, index = 0; folder[here] !== 0; here += folder[here]!, index++) {
    const name = folder.toString('latin1', here + 33, here + 33 + folder[here + 32]!)
    const [first, size] = [folder.readUInt32LE(here + 2), folder.readUInt32LE(here + 10)]
    t.strictSame([first, size], [folder.readUInt32BE(here + 6), folder.readUInt32BE(here + 14)])
    if (index < 2) continue // itself and the one above
    const path = above + name.replace(/;1$/, '').toLowerCase()
    if (folder[here + 25] === 2) found.push(...walk(first, `${path}/`))
    else found.push([path, [first, size]])
  }
  return found
}

t.test('a reader finds each file where it stands', async t => {
  t.equal(at(16).toString('latin1', 0, 7), '\x01CD001\x01')
  t.match(at(16).toString('latin1', 40, 72), /^ORLOP +$/)
  t.equal(at(16).readUInt32LE(80), end)
  t.equal(at(16).toString('latin1', 813, 830), '2023111422132000\0')
  const found = new Map(walk(at(16).readUInt32LE(156 + 2)))
  t.strictSame([...found.keys()].sort(), [...files.keys()].sort())
  for (const [path, size] of files) t.strictSame(found.get(path), [sectors.get(path), size], path)
  const places = [...files].map(
    ([path, size]) => [sectors.get(path)!, Math.ceil(size / DISC_SECTOR)] as const,
  )
  for (const [index, [first, count]] of places.entries())
    t.equal(first + count, places[index + 1]?.[0] ?? end)
})

t.test('firmware of both kinds finds its image', async t => {
  t.match(at(17).toString('latin1', 0, 39), /CD001\x01EL TORITO SPECIFICATION/)
  const catalogue = at(at(17).readUInt32LE(71))
  let sum = 0
  for (let byte = 0; byte < 32; byte += 2) sum += catalogue.readUInt16LE(byte)
  t.equal(sum & 0xffff, 0)
  t.strictSame([catalogue[32], catalogue.readUInt32LE(40)], [0x88, sectors.get(boot.bios)])
  t.strictSame(
    [catalogue[65], catalogue[96], catalogue.readUInt32LE(104)],
    [0xef, 0x88, sectors.get(boot.uefi)],
  )
  t.equal(catalogue.readUInt16LE(102), (8 << 20) / 512)
})
