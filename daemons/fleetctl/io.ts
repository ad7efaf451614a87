import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import type { EtcdApi } from '#lib/etcd/api.ts'
import type { KeyStore } from '#lib/fleet/registry/store.ts'
import type { Command, Context } from './command.ts'

/** `Failure` ends the command with a message on stderr and an exit status. */
export class Failure extends Error {
  readonly status: number

  constructor(message: string, status = 1) {
    super(message)
    this.name = 'Failure'
    this.status = status
  }
}

export interface ApiReply {
  status: number
  body: string
  /** Value of Retry-After, where the answer has it. */
  retryAfter?: string | undefined
}

export interface ApiStream {
  status: number
  lines: AsyncIterable<string>
  retryAfter?: string | undefined
}

/** `ApiTransport` sends requests to the API. */
export interface ApiTransport {
  /** @throws RequestError when there is no answer */
  request(method: string, path: string, body?: string): Promise<ApiReply>
  /** Resolves with the status, and then streams the lines of the answer. */
  stream(path: string, signal?: AbortSignal): Promise<ApiStream>
  close(): void
}

export interface StoreConnection {
  keys: KeyStore
  close(): void
}

export interface ConnectOptions {
  /** One URL for the API, or any number for etcd. */
  endpoints: readonly string[]
  /** For etcd; absent means 2. */
  etcdApi?: EtcdApi
  caFile: string
  certFile: string
  keyFile: string
  skipVerify: boolean
  /** The timeout of one request; 0 means no limit. */
  timeoutMs: number
  tunnel: string
  ssh: SshOptions
}

export interface SshOptions {
  user: string
  timeoutSeconds: number
  strictHostKeyChecking: boolean
  knownHostsFile: string
  port: number
  /** Bastion `host[:port]`; `''` for none. */
  tunnel: string
  forwardAgent: boolean
  /** It takes the place of the other options, which are for a cluster that the user names by an address. */
  access?: Access | undefined
}

/** `Access` leads to the machines of a cluster whose addresses and host keys are known, as from the cluster's folder. */
export interface Access {
  /** Returns a local socket for each target, which is a socket's path or `host:port` on a machine that answers. */
  forward(targets: readonly string[]): Promise<string[]>
  /** Returns the command line that logs in to the machine with this address. The remote command may follow it. */
  login(address: string, options: readonly string[]): Promise<string[]>
  /** By machine ID, the addresses of their visitors, if the cluster's folder has them. */
  readonly publicAddresses?: Readonly<Record<string, string>> | undefined
}

/** `Clusters` lets fleetctl find its cluster by itself. Only the npm package has it, and a machine has no use for it. */
export interface Clusters {
  /** The global flags that choose a cluster. */
  flags: readonly FlagSpec[]
  /** All global flags that the help names. */
  shownFlags: readonly FlagSpec[]
  /** Chooses the cluster, before the command does anything. Returns undefined if the user's settings name it. */
  choose(
    command: Command,
    flags: Flags,
    operands: readonly string[],
  ): Promise<{ name: string; access: Access } | undefined>
  /** Rewrites the commands in a message of ours to those that reach this cluster. */
  advise(text: string): string
}

/** `Io` provides all of the program's access to the outside. */
export interface Io {
  out(text: string): void
  err(text: string): void
  readonly env: Readonly<Record<string, string | undefined>>
  readonly argv: readonly string[]
  /** Returns a file's contents, or undefined if it does not exist. */
  readFile(path: string): Promise<Uint8Array | undefined>
  /** Milliseconds of a monotonic clock. */
  now(): number
  sleep(ms: number): Promise<void>
  connect(options: ConnectOptions): Promise<ApiTransport>
  connectStore(options: ConnectOptions): Promise<StoreConnection>
  /** Returns a unique ID. */
  newId(): string
  /** Runs a program with this one's input and output; gives its status. */
  run(program: string, args: readonly string[]): Promise<number>
  /** Makes the folder that a file is to be in, for its owner only. */
  makeFolderOf(path: string): Promise<void>
  /** Returns a user's home directory, or undefined for an unknown user. */
  homeOf(user: string): Promise<string | undefined>
  /** Returns the local machine's ID, or `''` if it has none. */
  machineId(): Promise<string>
  /** Joins standard input and output with a unix socket until either ends. */
  joinSocket(path: string): Promise<void>
  /** Runs a command for apps, and loads their code for that. */
  runApps?(command: string, context: Context): Promise<number>
  /** Serves the page of the cluster, and loads its code for that. */
  runDashboard?(context: Context): Promise<number>
  clusters?: Clusters
  isTerminal: boolean
  /** Returns the line that the user types. It is absent if nobody is at a terminal. */
  ask?: ((question: string) => Promise<string>) | undefined
}
