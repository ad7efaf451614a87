import type { BackupPlan, BackupReport } from '../etcd/client.ts'

/** `Io` is the commands' only access to the outside, so that they run alike in a process and in a test. */
export interface Io {
  env: Readonly<Record<string, string | undefined>>
  /** Writes to standard output. */
  out(text: string): void
  /** Writes to standard error. */
  err(text: string): void
  /** All of standard input. */
  readInput(): Promise<string>
  /** Asks for a line that is not shown while it is typed. */
  askPassword(prompt: string): Promise<string>
  /** From the first call on, an interrupt (Ctrl-C) aborts this instead of ending the program. */
  interrupt(): AbortSignal
  /** Starts a program that shares the terminal; resolves once it runs, rejects when it does not. */
  start(file: string, words: readonly string[], env: Readonly<Record<string, string>>): Promise<void>
  /** A file as text. */
  readFile(path: string): Promise<string>
  /** Endpoints that the DNS of a domain names for clients. */
  discover(domain: string): Promise<{ secure: string[]; insecure: string[] }>
  /** Copies a data directory; `note` gets lines about what is damaged. */
  backUp(plan: BackupPlan, note: (line: string) => void): Promise<BackupReport>
}

/** `FullIo` adds the access that the commands of the v3 API need. Their keys and values are bytes. */
export interface FullIo extends Io {
  /** Writes to standard output, and waits for a slow reader. */
  write(bytes: Uint8Array): Promise<void>
  /** Standard input as it comes. */
  input(): AsyncIterable<Uint8Array>
  /** As `interrupt`, and for SIGTERM too. */
  termination(): AbortSignal
  /** Runs a program that shares the terminal, and returns its status or the signal that ended it. */
  run(file: string, words: readonly string[], env: Readonly<Record<string, string>>): Promise<number | string>
  /** Writes a private file, which gets its name only when it is complete and on disk. */
  save(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void>
  /** `service` tells apart the clusters of one domain. */
  discover(domain: string, service?: string): Promise<{ secure: string[]; insecure: string[] }>
}
