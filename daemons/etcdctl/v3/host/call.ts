import type { DescMessage, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import type { Flags } from '#lib/cli/flags.ts'
import type { GnuLine } from '#lib/cli/gnu-flags.ts'
import { quote } from '#lib/cli/quote.ts'
import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import { hideLogins } from '#lib/etcd/login.ts'
import { type Method, V3Client, type V3ClientOptions } from '#lib/etcd/v3/host/client.ts'
import type { Topic } from '../../command.ts'
import type { FullIo } from '../../io.ts'
import { badArguments, EXIT, fail } from '../exit.ts'
import { type Access, accessOf, styleOf } from '../settings.ts'
import { render, type Style, type View } from '../views/view.ts'

export interface Command extends Topic {
  /** Absent for a group. @returns the status, or nothing for success @throws Failure, CallError */
  run?: (call: Call) => Promise<number | undefined> | Promise<void>
}

/** A `Call` is one run of a command: its line, its output, and its clients, which connect when they are first used. */
export class Call {
  readonly flags: Flags
  readonly words: readonly string[]
  /** The number of `words` before `--`. */
  readonly dashAt: number | undefined
  readonly io: FullIo
  readonly style: Style
  readonly #clients: V3Client[] = []
  #options: Promise<V3ClientOptions> | undefined
  #client: Promise<V3Client> | undefined
  #isClosed = false

  /** @throws Failure for an unknown format */
  constructor({ flags, words, dashAt }: GnuLine, io: FullIo) {
    this.flags = flags
    this.words = words
    this.dashAt = dashAt
    this.io = io
    this.style = styleOf(flags)
  }

  /** `operands` returns the words. @throws Failure with `message` unless there are `min` to `max` of them */
  operands(message: string, min: number, max = min): readonly string[] {
    if (this.words.length < min || this.words.length > max) throw badArguments(message)
    return this.words
  }

  /** `options` reads certificates, SRV records and the password, once. @throws Failure */
  options(): Promise<V3ClientOptions> {
    this.#options ??= this.#readOptions()
    return this.#options
  }

  /** `client` returns the client of all endpoints, logged in. @throws Failure */
  client(): Promise<V3Client> {
    this.#client ??= this.connect({}).then(async client => {
      await client.login().catch(error => Promise.reject(fail(EXIT.badConnection, error)))
      return client
    })
    return this.#client
  }

  /** `connect` makes another client, such as one for a single endpoint. @throws Failure */
  async connect(changes: Partial<V3ClientOptions>): Promise<V3Client> {
    const options = { ...(await this.options()), ...changes }
    try {
      const client = new V3Client(options)
      if (this.#isClosed) client.close()
      else this.#clients.push(client)
      return client
    } catch (error) {
      throw fail(EXIT.badConnection, error)
    }
  }

  /** `ask` makes one call. @throws Failure, CallError */
  async ask<I extends DescMessage, O extends DescMessage>(
    method: Method<I, O>,
    request: MessageInitShape<I>,
  ): Promise<MessageShape<O>> {
    return await (await this.client()).call(method, request)
  }

  /** `show` prints an answer. @throws Failure if it has no such format */
  async show(view: View, style: Style = this.style): Promise<void> {
    const bytes = render(view, style)
    if (bytes === undefined) throw fail(EXIT.badFeature, `${style.format} not supported as output format`)
    await this.io.write(bytes)
  }

  /** `say` prints a line, whatever the format. */
  say(line: string): Promise<void> {
    return this.io.write(Buffer.from(`${line}\n`))
  }

  /** `warn` writes a warning to standard error. */
  warn(line: string): void {
    this.io.err(`warning: ${line}\n`)
  }

  /** `close` ends all calls and connections. */
  close(): void {
    this.#isClosed = true
    for (const client of this.#clients.splice(0)) client.close()
  }

  /** `readAccess` reads the certificates and the password that flags name. @throws Failure */
  async readAccess(
    access: Access,
  ): Promise<{ tls: TlsFiles | undefined } & Pick<V3ClientOptions, 'credentials'>> {
    const cert = await this.#readPem(access.cert, 'CERTIFICATE')
    const key = await this.#readPem(access.key, 'PRIVATE KEY')
    const ca = await this.#readPem(access.cacert, 'CERTIFICATE')
    const hasTls = access.demandsTls || cert !== undefined || ca !== undefined
    return { tls: hasTls ? { cert, key, ca } : undefined, credentials: await this.#readCredentials(access) }
  }

  async #readOptions(): Promise<V3ClientOptions> {
    const { flags, io } = this
    const { tls, credentials } = await this.readAccess(accessOf(flags))
    const skipVerify = flags.on('insecure-skip-tls-verify')
    // Records may name any host, so its certificate must vouch for the domain.
    const serverName = (!flags.on('insecure-discovery') && flags.text('discovery-srv')) || undefined
    return {
      endpoints: await this.#findEndpoints(),
      tls: tls !== undefined || skipVerify || serverName ? { ...tls, skipVerify, serverName } : undefined,
      credentials,
      timeoutMs: flags.number('command-timeout'),
      dialTimeoutMs: flags.number('dial-timeout'),
      keepAliveMs: flags.number('keepalive-time'),
      keepAliveTimeoutMs: flags.number('keepalive-timeout'),
      trace: flags.on('debug')
        ? (endpoint, path) => io.err(`gRPC call: ${path} at ${hideLogins(endpoint)}\n`)
        : undefined,
    }
  }

  async #findEndpoints(): Promise<string[]> {
    const { flags, io } = this
    const domain = flags.text('discovery-srv')
    if (domain === '')
      return flags
        .text('endpoints')
        .split(',')
        .map(word => word.trim())
    const { secure, insecure } = await io.discover(domain, flags.text('discovery-srv-name'))
    if (flags.on('insecure-discovery')) return [...secure, ...insecure]
    for (const endpoint of insecure) io.err(`ignoring discovered insecure endpoint ${quote(endpoint)}\n`)
    return secure
  }

  async #readPem(path: string, label: string): Promise<string | undefined> {
    if (path === '') return undefined
    const text = await this.io.readFile(path).catch(error => Promise.reject(fail(EXIT.badArguments, error)))
    if (!text.includes(`${label}-----`))
      throw badArguments(`${path} holds no ${label.toLowerCase()} in PEM form`)
    return text
  }

  async #readCredentials({ user, password }: Access): Promise<V3ClientOptions['credentials']> {
    if (user === '') return undefined
    if (password !== '') return { username: user, password }
    const colon = user.indexOf(':')
    if (colon >= 0) return { username: user.slice(0, colon), password: user.slice(colon + 1) }
    return { username: user, password: await this.io.askPassword('Password: ') }
  }
}
