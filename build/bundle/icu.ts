/** `Item` describes one item of ICU's data. Its name omits the package prefix, as in `lang/de.res`. */
interface Item {
  name: string
  /** Offsets from the table of contents. */
  nameAt: number
  at: number
}

export interface Trimmed {
  items: number
  bytes: number
}

/** An ICU package starts with its header length and `MAGIC`. The name of its format follows at `FORMAT_AT`. */
const MAGIC = Buffer.from([0xda, 0x27])
const FORMAT = Buffer.from('CmnD')
const FORMAT_AT = 12
/** `ITEM` matches a full item name: the package with version and byte order, then the item's own name. */
const ITEM = /^icudt\d+l\/(.+)$/

/** `de.res`, `lang/zh_Hant_TW.res`; but no `res_index.res`. */
const LANGUAGE = /^(?:[a-z]+\/)?([a-z]{2,3})(?:_+[A-Z0-9][A-Za-z0-9]*)*_*\.res$/
/** Error messages use Windows-1252 to show text from files in an old code page. UTF-8 and UTF-16 need no table. */
const CODE_PAGE = 'ibm-5348_P100-1997.cnv'
/** `UNUSED` matches transliteration, spelled-out numbers, Asian word breaks, character names and string profiles. */
const UNUSED = /^(translit|rbnf)\/|\.dict$|_model\w*\.res$|^unames\.icu$|\.spp$|^confusables/

/** Our programs print English and read UTF-8 and UTF-16. A request for another language falls back to English. */
export function isNeeded(name: string): boolean {
  if (name.endsWith('.cnv')) return name === CODE_PAGE
  if (UNUSED.test(name)) return false
  return (LANGUAGE.exec(name)?.[1] ?? 'en') === 'en'
}

/**
 * `trimIcu` removes items from the ICU data inside a Node binary, in place: it drops them from the table of contents
 * and zeroes their bytes. Nothing else moves, so offsets into the file stay valid.
 *
 * @throws when the binary has no such data, which means that this Node is built differently than expected
 */
export function trimIcu(binary: Buffer, needed: (name: string) => boolean = isNeeded): Trimmed {
  const toc = findContents(binary)
  const items = readItems(toc)
  const ends = new Map(
    items
      .map(item => item.at)
      .sort((a, b) => a - b)
      .map((at, index, all) => [at, all[index + 1]]),
  )
  const kept = items.filter(item => needed(item.name))
  let bytes = 0
  for (const item of items) {
    // The package does not record where its last item ends, so those bytes stay, unreferenced.
    const end = ends.get(item.at)
    if (kept.includes(item) || end === undefined) continue
    toc.fill(0, item.at, end)
    bytes += end - item.at
  }
  writeItems(toc, kept, items.length)
  return { items: items.length - kept.length, bytes }
}

/** `findContents` returns the bytes from the table of contents to the end of the file. */
function findContents(binary: Buffer): Buffer {
  for (let at = binary.indexOf(FORMAT); at !== -1; at = binary.indexOf(FORMAT, at + 1)) {
    const start = at - FORMAT_AT
    if (start < 0 || !binary.subarray(start + 2, start + 4).equals(MAGIC)) continue
    return binary.subarray(start + binary.readUInt16LE(start))
  }
  throw new Error('this Node has no ICU data in a known format')
}

function readItems(toc: Buffer): Item[] {
  return Array.from({ length: toc.readUInt32LE(0) }, (_, index) => {
    const nameAt = toc.readUInt32LE(4 + 8 * index)
    const whole = toc.toString('latin1', nameAt, toc.indexOf(0, nameAt))
    const name = ITEM.exec(whole)?.[1]
    if (name === undefined) throw new Error(`the ICU data has an item with the invalid name "${whole}"`)
    return { name, nameAt, at: toc.readUInt32LE(8 + 8 * index) }
  })
}

function writeItems(toc: Buffer, items: readonly Item[], before: number): void {
  toc.writeUInt32LE(items.length, 0)
  for (const [index, { nameAt, at }] of items.entries()) {
    toc.writeUInt32LE(nameAt, 4 + 8 * index)
    toc.writeUInt32LE(at, 8 + 8 * index)
  }
  toc.fill(0, 4 + 8 * items.length, 4 + 8 * before)
}
