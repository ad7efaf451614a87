import { EventEmitter } from 'node:events'
import { UserError } from '#lib/errors.ts'
import { tellSystemd } from '#lib/host/notify.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import type { Command, Result } from '../core/commands.ts'
import type { Input } from '../core/effects.ts'
import type { State } from '../core/state.ts'
import { secretOf, start, step } from '../core/step.ts'
import type { View } from '../core/types.ts'
import { viewOf } from '../core/view.ts'
import { Kernel } from '../kernel/host/kernel.ts'
import { plan } from '../kernel/plan.ts'
import { FIREWALL_OFF, type PolicyFacts } from '../kernel/policy.ts'
import { ContainerNetwork } from '../network/host/containers.ts'
import { connectStore } from '../units/host/store.ts'
import type { Facts } from './boot.ts'
import { Cutter } from './cutter.ts'
import { KEY_FILE } from './files.ts'
import { knock } from './knock.ts'
import { Loop, type Outward } from './loop.ts'
import { PolicyFollower } from './policy.ts'
import { Poller } from './poll.ts'
import type { World } from './world.ts'

type Answer = Extract<Outward, { kind: `answer-${string}` }>
type AnswerTo<Kind extends string> = Extract<Answer, { kind: `answer-${Kind}` }>

/** A `Member` is the core at work: it gives the core its inputs, and does what the effects say. */
export class Member extends EventEmitter<{ applied: [] }> {
  readonly network: ContainerNetwork
  readonly poller: Poller
  readonly policy: PolicyFollower
  readonly #started = Promise.withResolvers<void>()
  readonly #settled = Promise.withResolvers<void>()
  readonly #world: World
  readonly #facts: Facts
  readonly #signal: AbortSignal
  readonly #state: State
  readonly #kernel: Kernel
  readonly #cutter: Cutter
  readonly #loop: Loop
  /** Who waits for an answer of the core, by the ID of the question. */
  readonly #askers = new Map<number, { kind: string; resolve(answer: Answer): void }>()
  #lastId = 0
  #view: View
  #firewall = FIREWALL_OFF
  #isStarted = false
  #hasApplied = false

  constructor(world: World, facts: Facts, signal: AbortSignal) {
    super()
    this.setMaxListeners(0) // The server bounds its clients.
    const { root, tool, log, wires, dnsPort } = world
    this.#world = world
    this.#facts = facts
    this.#signal = signal
    this.#state = start(facts.boot, performance.now())
    this.#view = viewOf(this.#state)
    this.#kernel = new Kernel({ keyFile: root + KEY_FILE, tool })
    this.poller = new Poller(wires, this.#view.self.address)
    this.#cutter = new Cutter({ tool, poller: this.poller, clock: systemClock, log })
    this.policy = new PolicyFollower(root, log, () => this.#loop.reapply())
    this.network = new ContainerNetwork({
      root,
      tool,
      log,
      dnsPort,
      range: facts.boot.settings.range,
      mtu: () => facts.mtu,
      connect: () => connectStore(root, tool),
      onChange: () => this.takeFromNetwork(),
    })
    this.#loop = new Loop(
      {
        log,
        save: text => facts.file.save(text),
        apply: (view, reset) => this.#apply(view, reset),
        mend: () => this.#mend(),
        begin: effect => this.#begin(effect),
        onStall: reason => this.#failCommands(reason),
      },
      signal,
    )
  }

  /** The last view that was given to the kernel. */
  get view(): View {
    return this.#view
  }

  /** The policy that the kernel has. */
  get firewall(): PolicyFacts['policy'] {
    return this.#firewall.policy
  }

  /** Resolves when `start` has ended. */
  get started(): Promise<void> {
    return this.#started.promise
  }

  /** Resolves when each other machine has first been up or down. Readiness does not wait for that. */
  get settled(): Promise<void> {
    return this.#settled.promise
  }

  get secret(): string {
    return secretOf(this.#state)
  }

  /** Learns about the containers before the first apply, so that a restart takes no name and no right from them. */
  async start(): Promise<void> {
    await Promise.all([this.network.start(this.#view), this.policy.check()])
    this.#isStarted = true
    this.takeFromNetwork()
    this.give({ kind: 'tick' })
    this.#started.resolve()
  }

  async close(): Promise<void> {
    this.poller.close()
    this.policy.close()
    await this.#loop.settled()
    this.#cutter.close()
    await this.network.close()
  }

  give(input: Input): void {
    // Time would pile up effects that cannot run.
    if (input.kind === 'tick' && this.#loop.obstacle !== undefined) return
    if (!this.#signal.aborted) this.#loop.push(step(this.#state, input, performance.now()))
  }

  /** Passes on what has changed about this machine's containers. */
  takeFromNetwork(): void {
    if (!this.#isStarted) return
    this.give({ kind: 'block', block: this.network.block ?? null })
    this.give({ kind: 'report', report: { ...this.network.report } })
    this.#loop.reapply()
  }

  /** Has the kernel checked when the loop is free. */
  check(): void {
    this.#loop.mend()
    void this.policy.check()
  }

  /** Returns the door's line, or null to hang up. */
  async answerKnock(knock: { from: string; secret: string; line: string }): Promise<string | null> {
    if (this.#obstacle !== undefined) return null
    return (await this.#ask({ ...knock, kind: 'knock', id: ++this.#lastId })).line
  }

  async answerPoll(from: string, after: string): Promise<{ status: number; body: string }> {
    if (this.#obstacle !== undefined) return { status: 503, body: '' }
    return await this.#ask({ kind: 'poll', id: ++this.#lastId, from, after })
  }

  /** @throws UserError while the daemon cannot save or apply */
  expectReady(): void {
    if (this.#obstacle !== undefined) throw new UserError(this.#obstacle)
  }

  /** Runs a command in the core. The caller names the kind of its result. @throws UserError if it fails */
  async command<Kind extends Result['kind']>(command: Command): Promise<Extract<Result, { kind: Kind }>> {
    this.expectReady()
    const { result } = await this.#ask({ kind: 'command', id: ++this.#lastId, command })
    if (result.kind === 'failed') throw new UserError(result.message)
    return result as Extract<Result, { kind: Kind }>
  }

  get #obstacle(): string | undefined {
    return this.#isStarted ? this.#loop.obstacle : 'meshd is starting'
  }

  #ask<Kind extends 'knock' | 'poll' | 'command'>(
    input: Input & { kind: Kind; id: number },
  ): Promise<AnswerTo<Kind>> {
    return new Promise(resolve => {
      this.#askers.set(input.id, { kind: input.kind, resolve: answer => resolve(answer as AnswerTo<Kind>) })
      this.give(input)
    })
  }

  #begin(effect: Outward): void {
    const { wires, log, env } = this.#world
    switch (effect.kind) {
      case 'knock':
        void knock(wires.connect(effect.host, effect.port), effect).then(found => {
          const outcome =
            found.kind === 'answer' ? { ...found, address: wires.machineAt(found.address) } : found
          this.give({ kind: 'knocked', id: effect.id, outcome })
        })
        break
      case 'poll':
        void this.poller.poll(effect).then(outcome => this.give({ kind: 'polled', id: effect.id, outcome }))
        break
      case 'probe':
        void this.poller.probe(effect).then(outcome => this.give({ kind: 'probed', id: effect.id, outcome }))
        break
      case 'ready':
        void tellSystemd('READY=1', log, { env, signal: this.#signal })
        break
      default:
        this.#answer(effect)
    }
  }

  #answer(answer: Answer): void {
    this.#askers.get(answer.id)?.resolve(answer)
    this.#askers.delete(answer.id)
  }

  /** A person should not wait for a disk to get room. Machines have timeouts of their own. */
  #failCommands(reason: string): void {
    const message = `${reason}; meshd keeps trying, and a change counts only once that succeeds`
    for (const [id, { kind }] of this.#askers)
      if (kind === 'command')
        this.#answer({ kind: 'answer-command', id, result: { kind: 'failed', message } })
  }

  async #apply(view: View, reset: readonly string[]): Promise<void> {
    const { boot, mtu, local } = this.#facts
    this.#view = view
    this.#cutter.follow(view)
    const firewall = this.policy.facts
    await this.network.apply(view, containers =>
      this.#kernel.apply(plan({ settings: boot.settings, view, mtu, local, containers, firewall }), reset),
    )
    this.#firewall = firewall
    if (!this.#hasApplied) void this.network.offerNames()
    this.#hasApplied = true
    if (view.peers.every(({ state }) => state !== 'new')) this.#settled.resolve()
    this.emit('applied')
  }

  async #mend(): Promise<void> {
    if (await this.#kernel.mend())
      this.#world.log("restored the mesh's link, routes or firewall, which had been changed")
    void this.network.mend()
  }
}
