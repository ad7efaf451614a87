/** An error that a careless implementation makes, as changes of the source. It proves that tests would notice. */
export interface PlantedBug {
  name: string
  edits: readonly Edit[]
}

/** A bug with the test that must find it. */
export interface Mistake extends PlantedBug {
  /** Path of the test file in the repository. */
  test: string
  /** `TAP_GREP`, to run only the subtests that find it. */
  grep?: string
}

export interface Edit {
  /** Path in the repository. */
  file: string
  /** `from` must occur exactly once in the file. */
  from: string
  to: string
}

/** `edits` builds the changes of one file from pairs of old and new text. */
export function edits(file: string, ...pairs: readonly (readonly [from: string, to: string])[]): Edit[] {
  return pairs.map(([from, to]) => ({ file, from, to }))
}
