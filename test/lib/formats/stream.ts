import type { FileHandle } from 'node:fs/promises'
import { inflateSync } from 'node:zlib'
import { readExactly } from '../../../build/fs/host/sparse.ts'

/**
 * Reads a streamOptimized VMDK as VirtualBox does when it imports an appliance: from the first grain on, marker after marker
 * and never back, until the grain of the disk's last sector or the end of the stream. Missing grains are zeros.
 */

const SECTOR = 512
/** KDMV, and the flags for compressed grains and for markers. */
const MAGIC = 0x564d444b
const FLAGS = 0x30000
/** A marker holds the position and length of the data that follows. If the length is zero, a type follows. */
const MARKER_BYTES = 12
const TYPES = { end: 0, grainTable: 1, grainDirectory: 2, footer: 3 }

interface Grain {
  index: number
  data: Buffer
}

interface Shape {
  sectors: number
  /** Sectors in a grain. */
  grain: number
  entriesOfTable: number
  /** Sector of the first marker. */
  start: number
}

/** The pieces of the disk in their order, by offset. @throws Error where VirtualBox would fail */
export async function* readAsStream(file: FileHandle): AsyncGenerator<{ offset: number; data: Buffer }> {
  const shape = readShape(await readExactly(file, 0, SECTOR))
  for await (const { index, data } of readGrains(file, shape)) {
    const offset = index * shape.grain * SECTOR
    const left = shape.sectors * SECTOR - offset
    yield { offset, data: data.subarray(0, left) }
    // Behind the disk's last sector no marker is read.
    if (left <= shape.grain * SECTOR) return
  }
}

function readShape(header: Buffer): Shape {
  const number = (offset: number) => Number(header.readBigUInt64LE(offset))
  if (header.readUInt32LE(0) !== MAGIC || ![1, 3].includes(header.readUInt32LE(4)))
    throw new Error('no VMDK of a version that VirtualBox reads')
  if ((header.readUInt32LE(8) & FLAGS) !== FLAGS) throw new Error('the VMDK is not a stream')
  return {
    sectors: number(12),
    grain: number(20),
    entriesOfTable: header.readUInt32LE(44),
    start: number(64),
  }
}

async function* readGrains(file: FileHandle, shape: Shape): AsyncGenerator<Grain, undefined> {
  const tables = Math.ceil(shape.sectors / (shape.grain * shape.entriesOfTable))
  const sectorsOf = new Map([
    [TYPES.grainTable, Math.ceil((shape.entriesOfTable * 4) / SECTOR)],
    [TYPES.grainDirectory, Math.ceil((tables * 4) / SECTOR)],
    [TYPES.footer, 1],
  ])
  let last = -1
  for (let at = shape.start; ;) {
    const marker = await readExactly(file, at * SECTOR, MARKER_BYTES + 4)
    const length = marker.readUInt32LE(8)
    if (length === 0) {
      const type = marker.readUInt32LE(MARKER_BYTES)
      if (type === TYPES.end) return undefined
      const sectors = sectorsOf.get(type)
      if (sectors === undefined) throw new Error(`sector ${at} has a marker of unknown type ${type}`)
      at += 1 + sectors
      continue
    }
    const index = Number(marker.readBigUInt64LE(0)) / shape.grain
    if (index <= last) throw new Error(`grain ${index} comes behind grain ${last}`)
    last = index
    yield { index, data: inflateSync(await readExactly(file, at * SECTOR + MARKER_BYTES, length)) }
    at += Math.ceil((MARKER_BYTES + length) / SECTOR)
  }
}
