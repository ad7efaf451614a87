import { createHash } from 'node:crypto'
import { describeFailure, UserError } from '#lib/errors.ts'
import { freezeNewSpace } from '#lib/host/heap.ts'
import { readText } from '../apply/host/machine.ts'
import { localsOf } from '../butane/host/folder.ts'
import { savedSubstitutes } from '../cloudconfig/substitute.ts'
import type { Settings } from '../cloudinit-flags.ts'
import { type Compiled, compileConfig } from '../config.ts'
import type { Reference } from '../ignition/compile.ts'
import type { Metadata } from '../metadata/metadata.ts'
import type { Remote } from '../plan/plan.ts'
import { type Finding, hasErrors, type Substitutes } from '../plan/report.ts'
import { type FetchOptions, type FetchTiming, fetchUrl } from '../source/host/fetch.ts'
import { quickLookup } from '../source/host/lookup.ts'
import { shown } from '../source/shown.ts'
import type { Found } from '../source/source.ts'

export interface Part extends Compiled {
  found: Found
  /** The SHA-256 of the configuration's bytes. */
  digest: string
}

/** The fetch timing for one URL when nothing is applied. */
const DRY_RUN_TIMING: Partial<FetchTiming> = {
  silenceMs: 3000,
  triesMax: 2,
  backoffMs: 200,
  deadlineMs: 4000,
}
/** The time limit for all URLs together when nothing is applied. */
const DRY_RUN_MS_MAX = 8000
const REFERENCE_DEPTH_MAX = 10
/** A conversion keeps the variables, so that each machine still fills in its own addresses. */
const AS_THEY_STAND: Substitutes = {
  public_ipv4: '$public_ipv4',
  private_ipv4: '$private_ipv4',
  public_ipv6: '$public_ipv6',
  private_ipv6: '$private_ipv6',
}
const ENVIRONMENT_FILE = '/etc/environment'

/** Reads configurations, with all that they consist of. */
export class Reader {
  /** The fetch timeouts. A machine must wait for its configuration; a user who only inspects one need not. */
  readonly patience: Pick<FetchOptions, 'timing' | 'signal' | 'lookup'>
  readonly #settings: Settings
  readonly #log: (line: string) => void

  /** @param log takes a line for each try of fetching something that has failed */
  constructor(settings: Settings, log: (line: string) => void) {
    this.#settings = settings
    const isApplied = settings.mode === 'apply'
    this.#log = isApplied ? log : () => undefined
    this.patience = isApplied
      ? {}
      : { timing: DRY_RUN_TIMING, signal: AbortSignal.timeout(DRY_RUN_MS_MAX), lookup: quickLookup() }
  }

  /** Reads a configuration and what it consists of, as far as there is a network. */
  async read(found: Found, metadata: Metadata): Promise<Part> {
    // The nodes of a large document all survive, and V8 would answer that with 100 MiB more for its new space.
    freezeNewSpace()
    const { mode, filesFolder } = this.#settings
    const bytes = found.userData ?? new Uint8Array()
    const options = {
      substitutes: mode === 'convert' ? AS_THEY_STAND : await substitutesOf(metadata, this.#log),
      // A configuration that is only inspected may be for another machine, whose addresses are unknown.
      tellMissing: mode === 'apply',
      sshKeyName: this.#settings.sshKeyName,
      keys: metadata.keys,
      hostname: metadata.hostname,
    }
    const digest = createHash('sha256').update(bytes).digest('hex')
    const locals = filesFolder === undefined ? undefined : localsOf(filesFolder)
    const fetched = new Map<string, Uint8Array>()
    const missing = new Map<string, Finding>()
    for (let depth = 0; ; depth++) {
      const compiled = compileConfig(bytes, options, { fetched, locals })
      const { references } = compiled
      const findings = [...compiled.findings, ...missing.values()].map(
        ({ isInvalid, ...finding }): Finding =>
          isInvalid && mode === 'validate' ? { ...finding, severity: 'error' } : finding,
      )
      const wanted = references.filter(({ url }) => !missing.has(url))
      if (wanted.length === 0 || this.#settings.boot === 'local' || hasErrors(compiled.findings))
        return { ...compiled, findings, found, digest }
      if (depth >= REFERENCE_DEPTH_MAX)
        throw new UserError(`${found.place}: refers to configurations more than ${REFERENCE_DEPTH_MAX} deep`)
      await Promise.all(wanted.map(reference => this.#fetchReference(reference, fetched, missing)))
    }
  }

  /** Fetches what a configuration points to. */
  async fetch(remote: Remote): Promise<Uint8Array> {
    return await fetchUrl(remote.url, { ...remote, ...this.patience, log: this.#log })
  }

  /** Fetches a referenced configuration. When nothing is applied, a failure only adds a finding. */
  async #fetchReference(
    reference: Reference,
    fetched: Map<string, Uint8Array>,
    missing: Map<string, Finding>,
  ): Promise<void> {
    const { mode } = this.#settings
    try {
      fetched.set(reference.url, await this.fetch(reference))
    } catch (error) {
      const reason = mode === 'apply' ? undefined : describeFailure(error)
      if (reason === undefined) throw error
      const severity = mode === 'validate' ? 'warning' : 'error'
      missing.set(reference.url, {
        severity,
        message: `${reason}; its content is not checked`,
        ...reference.origin,
      })
    }
  }
}

/** `substitutesOf` returns the machine's addresses from the platform, or else those saved earlier. */
async function substitutesOf({ substitutes }: Metadata, log: (line: string) => void): Promise<Substitutes> {
  const { values, invalid } = savedSubstitutes((await readText(ENVIRONMENT_FILE)) ?? '')
  for (const line of invalid) log(`warning: ${ENVIRONMENT_FILE}: invalid address is ignored: ${shown(line)}`)
  return { ...values, ...substitutes }
}
