import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { applyPlan, type Outcome } from '../apply/host/apply.ts'
import { adoptFilesystems } from '../apply/host/filesystems.ts'
import { readText } from '../apply/host/machine.ts'
import { Volumes } from '../apply/host/storage/volumes.ts'
import { renderFindings } from '../cloudconfig/render.ts'
import type { Settings } from '../cloudinit-flags.ts'
import { fillRemotes, remotesOf } from '../fetch.ts'
import { emitPlan } from '../ignition/emit.ts'
import { joinMetadata, type Metadata, metadataSteps, NO_METADATA } from '../metadata/metadata.ts'
import { cloudKeysPlan, platformPlan, withNameOf, withOemKeys } from '../metadata/platform.ts'
import { describeStep, stepJson } from '../plan/describe.ts'
import { mergePlans } from '../plan/merge.ts'
import type { Plan, Remote, Step } from '../plan/plan.ts'
import { type Format, hasErrors } from '../plan/report.ts'
import { autologinCredentials, COMMAND_LINE_KEYS } from '../source/cmdline.ts'
import { reportReady } from '../source/host/cloud.ts'
import { withCloud } from '../source/host/cloudboot.ts'
import { unmatchedNetworkFiles } from '../source/host/devices.ts'
import { withDriveNetwork } from '../source/host/drivenetwork.ts'
import { USER_DATA_BYTES_MAX } from '../source/host/files.ts'
import { findConfig, type Search } from '../source/host/sources.ts'
import { networkSteps } from '../source/networkd.ts'
import type { Found } from '../source/source.ts'
import { formatState, hostnameMark, parseState, withApplied } from '../state.ts'
import { type Part, Reader } from './reader.ts'
import { noteApplied, withoutRepeats } from './stages.ts'
import { settleDisks, thisMachine } from './target.ts'

export interface Output {
  out(line: string): void
  err(line: string): void
}

const NETWORK_UNIT = 'coreos-cloudinit-network.service'
const STATE_FILE = 'applied.json'
/** Languages that expect enabled units to start in the same boot, as if they had been enabled before it. */
const STARTED: ReadonlySet<Format> = new Set(['ignition', 'butane', 'container-linux'])
const ENVIRONMENT_FILE = '/etc/environment'
/** `CREDENTIALS` is where systemd looks for credentials of units, until the next start. */
const CREDENTIALS = '/run/credstore'

/** Does what the command line asks for, and gives the status of the process. */
export async function runProgram(settings: Settings, output: Output): Promise<number> {
  const status = await new Program(settings, output).run()
  return settings.ignoreFailure ? 0 : status
}

class Program {
  readonly #settings: Settings
  readonly #output: Output
  readonly #reader: Reader
  #failed = false

  constructor(settings: Settings, output: Output) {
    this.#settings = settings
    this.#output = output
    this.#reader = new Reader(settings, line => output.err(line))
  }

  async run(): Promise<number> {
    const { mode, boot, explicit } = this.#settings
    const network = boot !== 'local'
    this.#warn(this.#settings.warnings ?? [])
    if (!network) await settleDisks()
    if (this.#settings.input) return await this.#show(await this.#reader.read(await readInput(), NO_METADATA))
    if (mode === 'apply') return await this.#configure(network)
    const search = await findConfig({ network, explicit, log: () => undefined, ...this.#reader.patience })
    this.#warn(search.warnings ?? [])
    this.#say(search.failures)
    if (this.#failed && search.main === undefined) return 1
    if (search.main?.userData === undefined && explicit.length === 0)
      throw new UserError('there is no configuration', 'name a FILE, see coreos-cloudinit --help')
    return await this.#show(
      await this.#reader.read(search.main ?? nothingAt(explicit[0]!.argument), NO_METADATA),
    )
  }

  async #configure(network: boolean): Promise<number> {
    const { explicit, workspace } = this.#settings
    const log = (line: string) => this.#output.out(line)
    let search = await findConfig({ network, explicit, log: () => undefined, defersCloud: true })
    if (explicit.length === 0) search = await withDriveNetwork(search, { network, workspace })
    try {
      search = await withCloud(search, { network, workspace, log })
      if (explicit.length === 0) for (const line of search.trail ?? []) log(line)
      this.#warn(search.warnings ?? [])
      await this.#apply(search)
    } finally {
      // Azure gives up a machine that does not report, and then nobody could log in to mend its user data.
      if (network && search.cloud !== undefined) this.#say(await reportReady(search.cloud.row, { log }))
    }
    return this.#failed ? 1 : 0
  }

  /** Shows a configuration: what is wrong, what it would do, or another language. */
  async #show(part: Part): Promise<number> {
    const { mode, json } = this.#settings
    const { findings, plan, format, found } = part
    if (format === 'empty') this.#output.err(`${found.place}: is empty, and configures nothing`)
    if (mode === 'validate') {
      for (const line of renderFindings(part.notes ?? [])) this.#output.err(line)
      if (json) this.#output.out(JSON.stringify(findings))
      else for (const line of renderFindings(findings)) this.#output.out(line)
      return findings.length > 0 ? 1 : 0
    }
    this.#report(part)
    if (hasErrors(findings)) return 1
    if (mode === 'dry-run') {
      await this.#dryRun(plan)
      return 0
    }
    // Leave out /etc/environment, where each machine writes its own addresses.
    const steps = plan.steps.filter(step => step.kind !== 'settings' || step.path !== ENVIRONMENT_FILE)
    const { text, lost, mistakes } = emitPlan({ steps }, this.#settings.convert ?? 'ignition')
    for (const line of mistakes) this.#output.err(`error: ${line}`)
    if (mistakes.length > 0) return 1
    for (const line of lost) this.#output.err(`lost: ${line}`)
    this.#output.out(text.trimEnd())
    return 0
  }

  async #dryRun({ steps }: Plan): Promise<void> {
    const { json } = this.#settings
    const target = thisMachine(() => undefined)
    const effects = await new Volumes({ steps }, target).foretell()
    const shown: Record<string, unknown>[] = []
    for (const step of steps) {
      const effect = effects.get(step)
      if (json) shown.push({ ...stepJson(step), effect })
      else this.#output.out(effect === undefined ? describeStep(step) : `${describeStep(step)}: ${effect}`)
    }
    if (json) this.#output.out(JSON.stringify(shown))
  }

  async #apply(search: Search): Promise<void> {
    const { boot, workspace } = this.#settings
    const { main, oem, cloud } = search
    this.#say(search.failures)
    const metadata = joinMetadata(search.machine ?? NO_METADATA, main?.metadata ?? NO_METADATA)
    const state = parseState(await readText(join(workspace, STATE_FILE)))
    const isFirst = search.facts.commandLine.firstBoot
    const target = thisMachine(
      line => this.#output.out(line),
      line => this.#warn([line]),
    )
    const applied: Part[] = []
    let pending: Step[] = []
    let isNamed = false
    let given = metadata
    let later = search.waitsFor !== undefined
    for (const found of [oem, main]) {
      if (found?.userData === undefined) continue
      const part = await this.#reader.read(found, given).catch((error: unknown) => {
        const reason = describeFailure(error)
        if (reason === undefined) throw error
        this.#say([`${nameOf(found)}: ${reason}`])
      })
      if (part === undefined) continue
      this.#report(part)
      const isDone = part.once && !isFirst && state.once.includes(part.digest)
      if (!isDone) pending = pending.concat(part.plan.steps)
      // The parts that are still to be fetched may name the machine; if not, the network stage sets the platform's name.
      const mayName = isDone ? state.once.includes(hostnameMark(part.digest)) : part.references.length > 0
      if (part.once && !hasErrors(part.findings) && (mayName || writesHostname(part.plan))) isNamed = true
      if (isDone && cloud !== undefined && overridesName(part, metadata)) isNamed = true
      if (cloud !== undefined && !hasErrors(part.findings)) given = withNameOf(part, isNamed, metadata)
      if (hasErrors(part.findings)) this.#failed = true
      else if (isDone) {
        this.#tell(found, 'was applied at an earlier boot')
        await adoptFilesystems(
          part.plan.steps.filter(step => step.kind === 'filesystem'),
          target,
        )
      } else if (part.references.length > 0 || (boot === 'local' && remotesOf(part.plan).length > 0))
        later = true
      else applied.push(part)
    }
    // Keys are revoked only when all configurations that may list them are at hand.
    const set = later || this.#failed ? undefined : this.#settings.sshKeyName
    const own = this.#machineSteps(search, metadata, main).filter(
      ({ kind }) => kind !== 'hostname' || !isNamed,
    )
    const platform = platformPlan(own, applied, set)
    const whole = await this.#fetched(withOemKeys(applied))
    const due = boot === 'network' ? await withoutRepeats(whole) : whole
    const plans = [platform, ...due.map(({ plan }) => plan), cloudKeysPlan(cloud?.keys, whole)]
    const startEnabled = whole.some(({ format }) => STARTED.has(format))
    const outcome = await applyPlan(
      mergePlans(plans),
      { startEnabled, workspace, stage: boot, pending },
      target,
    )
    this.#warn(await unmatchedNetworkFiles())
    this.#sum(whole, outcome)
    // The next boot applies the rest, so the configuration must not count as applied.
    if (outcome.isRestarting) return
    if (outcome.failures.length === 0) await this.#remember(whole)
    if (later && boot === 'local') {
      if (cloud !== undefined) await noteApplied(whole)
      const { status, stderr } = await target.run('systemctl', ['--no-block', 'start', NETWORK_UNIT])
      if (status !== 0) this.#say([`${NETWORK_UNIT}: ${stderr.trim()}`])
    }
  }

  /** Returns the steps that come from the platform and the kernel command line, apart from user data. */
  #machineSteps(search: Search, metadata: Metadata, main: Found | undefined): Step[] {
    const { commandLine } = search.facts
    const { sshKeys } = commandLine
    const origin = { path: 'kernel command line', line: 0, column: 0 }
    const keys: Step[] =
      sshKeys.length > 0 && this.#settings.explicit.length === 0
        ? [{ kind: 'keys', user: 'core', set: COMMAND_LINE_KEYS, keys: sshKeys, origin }]
        : []
    const logins = this.#settings.explicit.length > 0 ? [] : autologinCredentials(commandLine)
    const credentials = logins.map(
      ({ name, value }): Step => ({
        kind: 'file',
        path: `${CREDENTIALS}/${name}`,
        content: { kind: 'inline', bytes: Buffer.from(value) },
        append: [],
        mode: 0o600,
        overwrite: true,
        origin,
      }),
    )
    const files = networkSteps(main?.networkFiles ?? [], { path: 'network', line: 0, column: 0 })
    return [...metadataSteps(metadata), ...keys, ...credentials, ...files]
  }

  /** Returns the configurations whose remote contents could be fetched, with these in their plans. */
  async #fetched(parts: readonly Part[]): Promise<Part[]> {
    const whole: Part[] = []
    for (const part of parts) {
      const { plan, found } = part
      const bytes = new Map<Remote, Uint8Array>()
      try {
        for (const remote of remotesOf(plan)) bytes.set(remote, await this.#reader.fetch(remote))
        whole.push({ ...part, plan: fillRemotes(plan, bytes) })
      } catch (error) {
        const reason = describeFailure(error)
        if (reason === undefined) throw error
        // Skip the whole configuration, because half of it would be a different one.
        this.#say([`${nameOf(found)}: ${reason}`])
      }
    }
    return whole
  }

  async #remember(parts: readonly Part[]): Promise<void> {
    const { workspace } = this.#settings
    const path = join(workspace, STATE_FILE)
    const text = await readText(path)
    let state = parseState(text)
    for (const { digest, plan } of parts.filter(({ once }) => once)) {
      if (writesHostname(plan)) state = withApplied(state, hostnameMark(digest))
      state = withApplied(state, digest)
    }
    if (formatState(state) === text) return
    await mkdir(workspace, { recursive: true })
    await replaceFile(path, formatState(state), { mode: 0o600 })
  }

  #sum(parts: readonly Part[], { changed, unchanged, failures }: Outcome): void {
    this.#say(failures)
    const from =
      parts.map(({ found, format }) => `${format} of ${nameOf(found)}`).join(' and ') || 'no user data'
    this.#output.out(
      `applied ${from}: ${changed} changed, ${unchanged} as they were, ${failures.length} failed`,
    )
  }

  #report({ found, findings, notes = [] }: Part): void {
    for (const line of renderFindings([...findings, ...notes])) this.#output.err(`${nameOf(found)}: ${line}`)
    if (hasErrors(findings) && this.#settings.mode === 'apply')
      this.#output.err(`${nameOf(found)}: not applied; nothing of it was changed`)
  }

  #tell(found: Found, what: string): void {
    this.#output.out(`${nameOf(found)}: ${what}`)
  }

  #warn(warnings: readonly string[]): void {
    for (const warning of warnings) this.#output.err(`warning: ${warning}`)
  }

  #say(problems: readonly string[]): void {
    if (problems.length > 0) this.#failed = true
    for (const problem of problems) this.#output.err(`error: ${problem}`)
  }
}

/** `writesHostname` tells whether a plan names the machine as Ignition does. */
function writesHostname({ steps }: Plan): boolean {
  return steps.some(
    step => step.kind === 'file' && step.path === '/etc/hostname' && step.content !== undefined,
  )
}

/** `overridesName` tells whether a cloud-config keeps the platform from naming the machine. */
function overridesName({ plan, preservesHostname }: Part, { hostname }: Metadata): boolean {
  return preservesHostname ?? plan.steps.some(step => step.kind === 'hostname' && step.name !== hostname)
}

/** `nameOf` returns the name of a source, or the place itself if a flag named it. */
function nameOf({ source, place }: Found): string {
  return source === 'flag' ? place : source
}

/** A place that has no user data. */
function nothingAt(place: string): Found {
  return { source: 'flag', place, userData: undefined, metadata: NO_METADATA, networkFiles: [] }
}

/** `readInput` reads user data from standard input. */
async function readInput(): Promise<Found> {
  const pieces: Buffer[] = []
  let bytes = 0
  for await (const piece of process.stdin as AsyncIterable<Buffer>) {
    bytes += piece.length
    if (bytes > USER_DATA_BYTES_MAX)
      throw new UserError(`the standard input: more than ${USER_DATA_BYTES_MAX} bytes`)
    pieces.push(piece)
  }
  const place = 'the standard input'
  return { source: 'flag', place, userData: Buffer.concat(pieces), metadata: NO_METADATA, networkFiles: [] }
}
