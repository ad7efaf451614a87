import type { AutoUpdate } from '../revision.ts'

/** `ImageBody` is a tag of an app that is marked, out of date, or cannot be checked. Times are in milliseconds since 1970. */
export interface ImageBody {
  name: string
  services: string[]
  /** Absent for an image that is only checked each week. */
  autoUpdate?: AutoUpdate
  /** The registry's last answer. */
  checkedAt?: number
  newer?: NewerBody
  /** All requests or pulls have failed since then. With `isGone`, the registry lacks the tag. */
  failure?: { since: number; why: string; isGone?: true }
}

export interface NewerBody {
  /** When the cluster first saw that the tag had moved. */
  since: number
  /** `reported` is left to a person. The cluster installs the others. */
  state: 'reported' | 'cooling' | 'waiting'
  /** With `cooling`: its end. */
  until?: number
  /** With `waiting`: for what. With `reported`: why a marked image is not installed. */
  why?: string
  /** With a `reported` that has a `why`: an image of the same publisher and tag that was updated without this one. */
  behind?: string
}
