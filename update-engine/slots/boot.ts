import type { SlotName } from './state.ts'

export interface Boot {
  /** Undefined on a machine that runs from memory (PXE). */
  slot: SlotName | undefined
  /** No slot had tries left when it began. */
  lastResort: boolean
  /** The hash of the running root file system; undefined when it is not in a slot. */
  rootHash: string | undefined
  dataBlocks: number | undefined
}

/** Reads the `orlop.` words of a kernel command line. */
export function parseKernelCommandLine(text: string): Boot {
  const words = text.trim().split(/\s+/)
  const value = (name: string) => words.findLast(word => word.startsWith(name))?.slice(name.length)
  const slot = value('orlop.slot=')
  const dataBlocks = value('orlop.datablocks=')
  return {
    slot: slot === 'a' || slot === 'b' ? slot : undefined,
    lastResort: words.includes('orlop.lastresort=1'),
    rootHash: value('orlop.roothash='),
    dataBlocks: dataBlocks === undefined ? undefined : Number(dataBlocks),
  }
}
