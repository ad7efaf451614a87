import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { steadyHeader } from './header.ts'

const NOTES_AT = 4096
const LOADED = 8192

function noteOf(name, contents) {
  const head = Buffer.alloc(12)
  head.writeUInt32LE(name.length, 0)
  head.writeUInt32LE(contents.length, 4)
  const pad = bytes => Buffer.concat([bytes, Buffer.alloc(-bytes.length & 3)])
  return Buffer.concat([head, pad(Buffer.from(name)), pad(contents)])
}

/** A binary with a segment of notes at its end, and behind it a table of sections. */
function binaryOf(program, name = 'NODE_SEA_BLOB\0') {
  const notes = Buffer.concat([noteOf('GNU\0', Buffer.from('build')), noteOf(name, program)])
  const file = Buffer.alloc(NOTES_AT + LOADED + 300, 0xee)
  file.fill(0, 0, NOTES_AT)
  file.writeBigUInt64LE(64n, 0x20)
  file.writeBigUInt64LE(BigInt(NOTES_AT + notes.length), 0x28)
  for (const [at, value] of [
    [0x36, 56],
    [0x38, 3],
    [0x3c, 9],
  ])
    file.writeUInt16LE(value, at)
  for (const [index, [type, offset, size]] of [
    [1, 0, 4096],
    [1, NOTES_AT, LOADED],
    [4, NOTES_AT, notes.length],
  ].entries()) {
    const at = 64 + 56 * index
    file.writeUInt32LE(type, at)
    file.writeBigUInt64LE(BigInt(offset), at + 8)
    file.writeBigUInt64LE(BigInt(size), at + 32)
    file.writeBigUInt64LE(BigInt(size), at + 40)
  }
  notes.copy(file, NOTES_AT)
  return file
}

t.test('a program of another length changes nothing before it', async t => {
  const path = join(t.testdir(), 'binary')
  const settled = async program => {
    await writeFile(path, binaryOf(Buffer.from(program)))
    await steadyHeader(path)
    return await readFile(path)
  }
  const [short, long] = [await settled('program'), await settled('program that is longer')]
  t.equal(short.length, NOTES_AT + LOADED)
  const differing = [...short.keys()].filter(at => short[at] !== long[at])
  const begin = long.indexOf('program that')
  t.strictSame(
    differing,
    [...differing.keys()].map(index => begin + 'program'.length + index),
  )
  t.equal(
    short.subarray(begin).toString('latin1').replaceAll('\0', ''),
    'program',
    'and nothing is left behind it',
  )
  t.equal(short.readUInt32LE(begin - 16 - 8), NOTES_AT + LOADED - begin, 'the note reaches to the end')
  t.equal(short.readBigUInt64LE(0x28), 0n)
})

t.test('what has no program is refused', async t => {
  const path = join(t.testdir(), 'binary')
  await writeFile(path, binaryOf(Buffer.from('x'), 'OTHER\0'))
  await t.rejects(steadyHeader(path), /holds no Node program/)
})
