const BLOCK_BYTES = 512

/** Packs texts as a ustar archive, each readable by its owner alone. Names are ASCII, and shorter than 100 bytes. */
export function packTar(files: ReadonlyMap<string, string>, time: Date): Buffer {
  const octal = (value: number, digits: number) => value.toString(8).padStart(digits, '0')
  const blocks: Buffer[] = []
  for (const [name, text] of files) {
    const content = Buffer.from(text)
    const header = Buffer.alloc(BLOCK_BYTES)
    header.write(name, 0, 99)
    header.write(`${octal(0o600, 7)}\0${octal(0, 7)}\0${octal(0, 7)}\0`, 100)
    // The checksum is taken while its own field holds blanks. The 0 after it means a regular file.
    header.write(
      `${octal(content.length, 11)}\0${octal(Math.floor(time.getTime() / 1000), 11)}\0        0`,
      124,
    )
    header.write('ustar\x0000', 257)
    const sum = header.reduce((total, byte) => total + byte, 0)
    header.write(`${octal(sum, 6)}\0`, 148)
    blocks.push(header, content, Buffer.alloc(-content.length & (BLOCK_BYTES - 1)))
  }
  return Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK_BYTES)])
}
