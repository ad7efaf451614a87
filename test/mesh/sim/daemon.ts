// One run of meshd: the real core, with a host that keeps the duties of core/effects.ts in the simulated world.

import type { Command, Result } from '../../../daemons/mesh/core/commands.ts'
import {
  type Effect,
  type Input,
  type KnockOutcome,
  type PollOutcome,
  TICK_MS,
} from '../../../daemons/mesh/core/effects.ts'
import { decodeSaved } from '../../../daemons/mesh/core/saved.ts'
import type { State } from '../../../daemons/mesh/core/state.ts'
import { secretOf, start, step } from '../../../daemons/mesh/core/step.ts'
import type { View } from '../../../daemons/mesh/core/types.ts'
import type { Owner } from '../../sim/world/schedule.ts'
import { judgeApply, judgeKnock, judgeSave, judgeSeen, judgeShown } from './judge.ts'
import { configure, crosses, handshakesOf, listenerAt, tunnel } from './network.ts'
import type { Machine, MeshFault, World } from './world.ts'

const RETRANSMIT_MS = 1000
const HANDSHAKES_MS = 1000
/** Words in the core's output that show a rare path. */
const SIGNS: readonly (readonly [string, MeshFault])[] = [
  ['{"error":"taken"', 'address-taken'],
  ['{"error":"stale"', 'serial-stale'],
  ['{"error":"removed"', 'removed-refused'],
  ['an epoch has won', 'epoch-renewed'],
]

type Of<Kind> = Extract<Effect, { kind: Kind }>
type Answer = Of<'answer-knock' | 'answer-poll' | 'answer-command'>
/** `Exchange` is a connection, as its client sees it. */
interface Exchange<Outcome> {
  /** Repeats a packet until `attempt` says that it has arrived, or the exchange has ended. */
  send(attempt: () => boolean): void
  end(outcome: Outcome): void
}

/** `Daemon` starts when it is made. */
export class Daemon implements Owner {
  readonly number = 0
  paused = false
  ended = false
  readonly state: State
  /** What the kernel had when the daemon said that it is ready. */
  readyWith: View | undefined
  readonly #world: World
  readonly #machine: Machine
  readonly #queue: Effect[] = []
  /** Each gets undefined if the daemon ends first. */
  readonly #askers = new Map<number, (answer: Answer | undefined) => void>()
  #isBusy = false
  #lastId = 0

  constructor(world: World, machine: Machine) {
    this.#world = world
    this.#machine = machine
    const { settings, key, name, report, kernel } = machine
    const boot = {
      settings,
      key,
      name,
      report,
      saved: machine.disk,
      addresses: [machine.address],
      machine: name,
    }
    this.state = start({ ...boot, handshakes: handshakesOf(kernel!), random: () => world.hex() }, world.nowMs)
    this.#every(TICK_MS, () => this.give({ kind: 'tick' }))
    this.#every(HANDSHAKES_MS, () => {
      if (kernel!.view?.closed === false) this.give({ kind: 'handshakes', handshakes: handshakesOf(kernel!) })
    })
    world.after(world.random.below(1500), this, () => this.give({ kind: 'seeds', hosts: machine.seeds }))
  }

  give(input: Input): void {
    this.#queue.push(...step(this.state, input, this.#world.nowMs))
    this.#work()
  }

  /** `then` is not called if the daemon ends first. */
  command(command: Command, then: (result: Result) => void): void {
    this.#ask<Of<'answer-command'>>(
      id => ({ kind: 'command', id, command }),
      answer => answer && then(answer.result),
    )
  }

  /** Effects that have not run are lost, and the kernel closes the connections. */
  end(): void {
    this.#world.schedule.end(this)
    for (const asker of this.#askers.values()) asker(undefined)
  }

  #every(ms: number, run: () => void, delayMs = 0): void {
    this.#world.after(delayMs, this, () => {
      run()
      this.#every(ms, run, ms)
    })
  }

  #ask<A extends Answer>(inputOf: (id: number) => Input, then: (answer: A | undefined) => void): void {
    const id = ++this.#lastId
    this.#askers.set(id, then as (answer: Answer | undefined) => void)
    this.#world.after(this.#latencyMs(), this, () => this.give(inputOf(id)))
  }

  #latencyMs(): number {
    return 1 + this.#world.random.exponential(10)
  }

  #work(): void {
    while (!this.#isBusy && this.#queue.length > 0) {
      const effect = this.#queue.shift()!
      if (effect.kind !== 'save' && effect.kind !== 'apply') {
        this.#run(effect)
        continue
      }
      // These take time, in which more inputs come and the power may go.
      this.#isBusy = true
      this.#world.after(this.#latencyMs() / 4, this, () => {
        this.#run(effect)
        this.#isBusy = false
        this.#work()
      })
    }
  }

  #run(effect: Effect): void {
    const [world, machine] = [this.#world, this.#machine]
    const line = 'line' in effect ? (effect.line ?? '') : ''
    for (const [words, fault] of SIGNS) if (line.startsWith(words)) world.faults.fired(fault)
    switch (effect.kind) {
      case 'save': {
        const saved = decodeSaved(effect.text, 'state.json')
        judgeSave(world, machine, saved)
        machine.secrets.add(saved.roster.secret).add(machine.settings.secret)
        machine.disk = saved
        break
      }
      case 'apply':
        judgeApply(world, machine, effect.view)
        configure(world, machine, effect.view, effect.reset)
        break
      case 'knock':
        judgeKnock(machine, effect.secret)
        this.#knock(effect)
        break
      case 'poll':
        this.#poll(effect)
        break
      case 'probe':
        this.#probe(effect)
        break
      case 'ready':
        this.readyWith = machine.kernel!.view
        break
      case 'log':
        world.say(machine, effect.line)
        break
      default: {
        const asker = this.#askers.get(effect.id)!
        this.#askers.delete(effect.id)
        asker(effect)
      }
    }
  }

  #exchange<Outcome>(
    timeoutMs: number,
    onTimeout: Outcome,
    then: (outcome: Outcome) => void,
  ): Exchange<Outcome> {
    let isOver = false
    const finish = (outcome: Outcome) => {
      if (isOver) return
      isOver = true
      then(outcome)
    }
    const send = (attempt: () => boolean) => {
      if (!isOver && !this.ended && !attempt())
        this.#world.after(RETRANSMIT_MS, undefined, () => send(attempt))
    }
    this.#world.after(timeoutMs, this, () => finish(onTimeout))
    return { send, end: outcome => this.#world.after(this.#latencyMs(), this, () => finish(outcome)) }
  }

  #knock({ id, host, secret, line, timeoutMs }: Of<'knock'>): void {
    const [world, machine] = [this.#world, this.#machine]
    const { send, end } = this.#exchange<KnockOutcome>(timeoutMs, { kind: 'no-answer' }, outcome =>
      this.give({ kind: 'knocked', id, outcome }),
    )
    send(() => {
      const { machine: to, address = '' } = listenerAt(world, host) ?? {}
      if (to === undefined || !crosses(world, machine, to)) return false
      const onAnswer = (answer: Of<'answer-knock'> | undefined) => {
        const line = answer?.line ?? null
        const roster = line === null ? undefined : judgeShown(to, line)
        send(() => {
          if (!crosses(world, to, machine)) return false
          if (roster !== undefined) judgeSeen(world, machine, roster)
          end(line === null ? { kind: 'no-answer' } : { kind: 'answer', line, address })
          return true
        })
      }
      if (to.daemon === undefined) end({ kind: 'no-answer' })
      else if (secretOf(to.daemon.state) !== secret) {
        world.faults.fired('wrong-secret')
        end({ kind: 'another-secret' })
      } else to.daemon.#ask(id => ({ kind: 'knock', id, from: machine.address, secret, line }), onAnswer)
      return true
    })
  }

  /** A connection needs the tunnel in both directions. */
  #connect(address: string): Machine | undefined {
    const to = tunnel(this.#world, this.#machine, address)
    return to !== undefined && tunnel(this.#world, to, this.#machine.address) === this.#machine
      ? to
      : undefined
  }

  #poll({ id, address, after, timeoutMs }: Of<'poll'>): void {
    const [world, machine] = [this.#world, this.#machine]
    const { send, end } = this.#exchange<PollOutcome>(timeoutMs, { kind: 'failed' }, outcome =>
      this.give({ kind: 'polled', id, outcome }),
    )
    send(() => {
      const to = this.#connect(address)
      if (to === undefined) return false
      const onAnswer = (answer: Of<'answer-poll'> | undefined) => {
        const roster = answer === undefined ? undefined : judgeShown(to, answer.body)
        send(() => {
          if (tunnel(world, to, machine.address) !== machine) return false
          if (roster !== undefined) judgeSeen(world, machine, roster)
          if (answer?.status === 200) end({ kind: 'answer', body: answer.body })
          else end({ kind: answer?.status === 304 ? 'unchanged' : 'failed' })
          return true
        })
      }
      if (to.daemon === undefined) end({ kind: 'failed' })
      else to.daemon.#ask(id => ({ kind: 'poll', id, from: machine.address, after }), onAnswer)
      return true
    })
  }

  #probe({ id, address, timeoutMs }: Of<'probe'>): void {
    const { send, end } = this.#exchange<'connected' | 'refused' | 'silent'>(timeoutMs, 'silent', outcome =>
      this.give({ kind: 'probed', id, outcome }),
    )
    send(() => {
      const to = this.#connect(address)
      if (to !== undefined) end(to.daemon === undefined ? 'refused' : 'connected')
      return to !== undefined
    })
  }
}
