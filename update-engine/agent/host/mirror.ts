import { errorCode, UserError } from '#lib/errors.ts'
import { basicLogin, isTransient, retryAfterMs, withoutSecrets } from '#lib/http/download.ts'
import type { ClientAgent } from '#lib/http/host/client.ts'
import { type Download, describeBreak, openDownload, TooLargeError } from '#lib/http/host/download.ts'
import { printable } from '#lib/printable.ts'
import { CERTIFICATE_HINT, certificateFault } from '#lib/tls/fault.ts'
import { UpdateError } from '../../release/failure.ts'
import { Mishap } from '../mishap.ts'
import type { ByteRange, Source } from '../source.ts'
import type { Settings } from '../update-conf.ts'
import { Body, isPacked } from './body.ts'
import type { Meter } from './meter.ts'

/** A response slower than this would practically never finish. */
const BYTES_A_SECOND_MIN = 1024
/** The longest wait that a mirror can ask for with Retry-After. */
const RETRY_AFTER_MS_MAX = 300_000
/** The download of a whole file restarts at most this often, which keeps the cost linear. */
const PASSES_MAX = 10
/** A cache that was cold may serve ranges by now. It is asked this often for each file, before a long skip. */
const PROBES_MAX = 3
const PROBE_SKIP_BYTES = 1024 * 1024

/** `Line` holds what all mirrors of a check share. */
export interface Line {
  settings: Pick<Settings, 'login' | 'downloadMax'>
  agent: ClientAgent
  meter: Meter
  signal: AbortSignal
  /** A connection that is silent for this long counts as dead. */
  silenceMs: number
  warn: (line: string) => void
}

interface Reading {
  path: string
  /** The last answer was a range, so requests may run in parallel. */
  givesParts: boolean
  /** The last range that was asked for has come, or failed. */
  turn: Promise<unknown>
  /** The answer with the whole file stays open, and serves the ranges that follow. */
  whole: Body | undefined
  passes: number
  probes: number
}

/** `WebMirror` makes single attempts at one mirror, and remembers how it has fared. `WebSource` does the retrying. */
export class WebMirror implements Source {
  readonly name: string
  readonly #base: string
  readonly #line: Line
  #abort = new AbortController()
  #reading: Reading | undefined
  /** It has answered a range with gzip. Its ranges may then count packed bytes. */
  #packs = false
  date: number | undefined
  /** Its last request got no answer, so another one may cost a timeout. */
  isDown = false
  hasAnswered = false
  /** It has asked for a pause until this time of the meter. */
  rest: { until: number; failure: Mishap } | undefined

  constructor(base: string, line: Line) {
    this.name = withoutSecrets(base).replace(/\/+$/, '')
    this.#base = base
    this.#line = line
  }

  get fetched(): number {
    return this.#line.meter.fetched
  }

  async read(path: string, bytesMax: number, { isOptional = false } = {}): Promise<Buffer | undefined> {
    return await this.#explain(path, async () => {
      const download = await this.#open(path)
      const { status } = download
      if (status !== 200) {
        download.close()
        // S3 answers 403 for a missing file, unless the reader may list the bucket.
        if (status === 404 || status === 410 || (status === 403 && isOptional)) return undefined
        throw this.#refusal(path, download)
      }
      const body = new Body(download, this.#line.meter)
      try {
        if (!(await body.isPage())) return await body.rest(bytesMax)
        if (isOptional) return undefined
        throw this.#page(path)
      } finally {
        body.close()
      }
    })
  }

  /** ETags are ignored. Servers behind one name disagree on them, and every part is verified by its hash. */
  range(path: string, range: ByteRange): Promise<Buffer> {
    if (this.#reading?.path !== path) {
      this.close()
      this.#reading = {
        path,
        givesParts: false,
        turn: Promise.resolve(),
        whole: undefined,
        passes: 0,
        probes: 0,
      }
    }
    const reading = this.#reading
    const before = reading.turn
    const bytes = this.#explain(path, () => this.#range(reading, range, before))
    // No result is kept, since each turn would hold on to the bytes of all before it.
    reading.turn = Promise.allSettled([before, bytes]).then(() => {})
    return bytes
  }

  /** `cut` ends the requests under way, which then fail as if the mirror were silent. */
  cut(reason: string): void {
    this.#abort.abort(new Error(reason))
    this.#abort = new AbortController()
  }

  /** `close` ends an answer that was kept open. */
  close(): void {
    const reading = this.#reading
    void reading?.turn.then(() => reading.whole?.close())
  }

  async #range(reading: Reading, range: ByteRange, before: Promise<unknown>): Promise<Buffer> {
    if (!reading.givesParts) {
      await before
      const skip = range.offset - (reading.whole?.position ?? Number.POSITIVE_INFINITY)
      const probes = skip > PROBE_SKIP_BYTES && reading.probes++ < PROBES_MAX
      if (skip >= 0 && !probes) return await this.#fromWhole(reading, range)
    }
    const { path } = reading
    let download = await this.#open(path, range)
    if (download.status === 206 && isPacked(download)) this.#packs = true
    if (this.#packs && (download.status === 416 || (download.status === 206 && isPacked(download)))) {
      // A part of a packed file cannot be unpacked.
      download.close()
      download = await this.#open(path)
    }
    if (download.status !== 200) {
      const bytes = await this.#readPart(path, range, download)
      reading.givesParts = true
      return bytes
    }
    reading.givesParts = false
    await before
    if (reading.whole !== undefined && reading.whole.position <= range.offset) download.close()
    else await this.#beginWhole(reading, download)
    return await this.#fromWhole(reading, range)
  }

  async #readPart(path: string, { offset, length }: ByteRange, download: Download): Promise<Buffer> {
    const found = download.headers['content-range'] ?? ''
    const size = Number(/\/(\d+)$/.exec(found)?.[1] ?? Number.POSITIVE_INFINITY)
    const range = `${offset}-${offset + length - 1}`
    const body = new Body(download, this.#line.meter)
    try {
      if (download.status === 416 || (download.status === 206 && size < offset + length))
        throw this.#short(path, offset + length)
      if (download.status !== 206) throw this.#refusal(path, download)
      const bytes = found.startsWith(`bytes ${range}/`) ? await body.rest(length) : undefined
      if (bytes?.length === length) return bytes
      const shown = printable(found).slice(0, 80)
      throw new Mishap(`${this.name}/${path} was asked for bytes=${range} and answers with '${shown}'`)
    } finally {
      body.close()
    }
  }

  async #beginWhole(reading: Reading, download: Download): Promise<void> {
    reading.whole?.close()
    reading.whole = undefined
    const body = new Body(download, this.#line.meter)
    try {
      if (await body.isPage()) throw this.#page(reading.path)
      if (++reading.passes > PASSES_MAX)
        throw this.#noRanges(reading.path, `and the download was restarted ${PASSES_MAX} times`)
    } catch (error) {
      body.close()
      throw error
    }
    reading.whole = body
  }

  async #fromWhole(reading: Reading, range: ByteRange): Promise<Buffer> {
    const { path } = reading
    const whole = reading.whole!
    const { meter, settings, warn } = this.#line
    const end = range.offset + range.length
    const skip = range.offset - whole.position
    if (skip > 0 && settings.downloadMax > 0 && meter.fetched + skip + range.length > settings.downloadMax)
      throw this.#noRanges(path, 'and whole files exceed DOWNLOAD_MAX')
    if (skip > PROBE_SKIP_BYTES)
      warn(`${this.name}/${path} is downloaded in full, since the server ignores range requests`)
    try {
      const bytes = await whole.take(range)
      if (bytes === undefined) throw this.#short(path, end)
      return bytes
    } catch (error) {
      whole.close()
      reading.whole = undefined
      throw error
    }
  }

  async #open(path: string, range?: ByteRange): Promise<Download> {
    const { settings, agent, meter, silenceMs } = this.#line
    const signal = AbortSignal.any([this.#line.signal, this.#abort.signal])
    await meter.keepRate()
    const url = new URL(this.#base)
    url.pathname = `${url.pathname.replace(/\/+$/, '')}/${path}`
    const download = await openDownload(url, {
      headers: range ? { Range: `bytes=${range.offset}-${range.offset + range.length - 1}` } : {},
      credentials: settings.login ? basicLogin(settings.login.user, settings.login.password) : {},
      agentFor: target => agent.of(target),
      bytesPerSecondMin: BYTES_A_SECOND_MIN,
      silenceMs,
      signal,
    })
    this.isDown = false
    this.hasAnswered = true
    this.date = Date.parse(download.headers.date ?? '') || undefined
    return download
  }

  /** `#explain` turns every failure of a request into an UpdateError that names the file. */
  async #explain<T>(path: string, ask: () => Promise<T>): Promise<T> {
    const what = `${this.name}/${path}`
    const { signal } = this.#abort
    try {
      return await ask()
    } catch (error) {
      const isBug = !(error instanceof Error) || error instanceof TypeError || error instanceof RangeError
      if (isBug || error instanceof UpdateError) throw error
      if (error instanceof TooLargeError)
        throw new UpdateError(
          'transfer',
          `${what} has more than ${error.bytesMax} bytes`,
          'is it the right server?',
        )
      if (error instanceof UserError) throw new UpdateError('transfer', `${what} ${error.message}`)
      const fault = certificateFault(error)
      if (fault !== undefined) throw new UpdateError('transfer', `${what}: ${fault}`, CERTIFICATE_HINT)
      // A reset costs no time.
      if (signal.aborted || errorCode(error) !== 'ECONNRESET') this.isDown = true
      const hint = errorCode(error) === 'CERT_NOT_YET_VALID' ? "is this machine's clock behind?" : undefined
      throw new Mishap(`${what}: ${describeBreak(signal.reason ?? error)}`, hint)
    }
  }

  #refusal(path: string, { status, headers, url }: Download): UpdateError {
    const what = `${this.name}/${path}`
    const isElsewhere = url.origin !== new URL(this.#base).origin
    const answer = `${what} answers with ${status}${isElsewhere ? ` from ${url.origin}` : ''}`
    if (status === 404 || status === 410)
      return new UpdateError('transfer', `${what} is missing`, 'copy it there')
    if (status === 401) return new UpdateError('transfer', answer, 'see DOWNLOAD_USER and DOWNLOAD_PASSWORD')
    if (status === 403)
      return new UpdateError(
        'transfer',
        answer,
        'the file is missing, or see DOWNLOAD_USER and DOWNLOAD_PASSWORD',
      )
    if (!isTransient(status)) return new UpdateError('transfer', answer)
    const failure = new Mishap(answer)
    const waitMs = Math.min(retryAfterMs(headers, Date.now()), RETRY_AFTER_MS_MAX)
    if (waitMs > 0) this.rest = { until: this.#line.meter.now + waitMs, failure }
    return failure
  }

  #page(path: string): UpdateError {
    const hint = 'the file is missing, or a proxy wants a login'
    return new UpdateError('transfer', `${this.name}/${path} answers with a web page`, hint)
  }

  #short(path: string, end: number): UpdateError {
    const hint = "the mirror's copy is truncated: copy it there again"
    return new UpdateError('transfer', `${this.name}/${path} ends before byte ${end}`, hint)
  }

  #noRanges(path: string, consequence: string): UpdateError {
    return new UpdateError(
      'noRanges',
      `${this.name}/${path}: the server does not support range requests, ${consequence}`,
      'use a server that does, such as nginx, Caddy or Apache',
    )
  }
}
