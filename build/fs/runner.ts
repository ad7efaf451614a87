import type { Readable } from 'node:stream'

/**
 * `ToolRunner` runs programs from the tools tree. It has only the part of `Tools` (build/tools) needed to build file
 * systems and disks, so that tests can substitute a fake.
 */
export interface ToolRunner {
  /** Path of the unpacked tree. Its last component identifies the content, so it changes with the tools. */
  readonly folder: string
  /** Path of a file in the tools tree, such as `usr/lib/grub/i386-pc/boot.img`. */
  path(relative: string): string
  /** Runs a program to its end; throws with the command and its stderr when it does not exit with 0. */
  run(program: string, args: string[], options?: ToolOptions): Promise<{ stdout: string; stderr: string }>
}

export interface ToolOptions {
  cwd?: string
  env?: Record<string, string>
  input?: Uint8Array | Readable
  signal?: AbortSignal | undefined
}
