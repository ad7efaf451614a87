import { UserError } from '#lib/errors.ts'

const SECTOR = 512
/** `LOADED_AT` is where a BIOS loads the first sector of a disk. */
const LOADED_AT = 0x7c00
const SIGNATURE = 0xaa55

/**
 * The first sector of a disk that holds no whole system: a BIOS that starts it prints the text and goes on to the next
 * device. It has no partitions, so firmware of UEFI finds nothing on the disk.
 */
export function stubSector(text: string): Buffer {
  // biome-ignore format: a line for each instruction
  const code = [
    0x31, 0xc0, // xor ax, ax
    0x8e, 0xd8, // mov ds, ax
    0xbe, 0, 0, // mov si, TEXT
    0xfc, // cld
    0xac, // next: lodsb
    0x84, 0xc0, // test al, al
    0x74, 0x09, // jz done
    0xb4, 0x0e, // mov ah, 14: a character on the screen
    0xbb, 0x07, 0x00, // mov bx, 7
    0xcd, 0x10, // int 0x10
    0xeb, 0xf2, // jmp next
    0xcd, 0x18, // done: int 0x18, nothing to start here
    0xf4, // halt: hlt
    0xeb, 0xfd, // jmp halt
  ]
  const sector = Buffer.alloc(SECTOR)
  sector.set(code)
  sector.writeUInt16LE(LOADED_AT + code.length, 5)
  const words = Buffer.from(`\r\n${text}\r\n\0`, 'latin1')
  // The bytes after 440 hold the MBR's disk ID and partition table.
  if (code.length + words.length > 440) throw new UserError(`the text is too long for a sector: ${text}`)
  sector.set(words, code.length)
  sector.writeUInt16LE(SIGNATURE, SECTOR - 2)
  return sector
}
