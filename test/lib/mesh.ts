// Records, rosters and cores for the unit tests of the mesh.

import { hash } from 'node:crypto'
import type { Command, Result } from '../../daemons/mesh/core/commands.ts'
import type { Boot, Effect, Input } from '../../daemons/mesh/core/effects.ts'
import { decodeRoster, firstRoster } from '../../daemons/mesh/core/roster.ts'
import { DEFAULTS } from '../../daemons/mesh/core/settings.ts'
import type { State } from '../../daemons/mesh/core/state.ts'
import { start, step } from '../../daemons/mesh/core/step.ts'
import type { Member, Roster, View } from '../../daemons/mesh/core/types.ts'
import { viewOf } from '../../daemons/mesh/core/view.ts'

type Of<Kind> = Extract<Effect, { kind: Kind }>

/** `secret` is the secret of that number. */
export function secret(number: number): string {
  return hash('sha256', `secret ${number}`)
}

/** `member` is the record of `core-N` at 172.17.8.N. */
export function member(number: number, change: Partial<Member> = {}): Member {
  return {
    key: hash('sha256', `key ${number}`, 'base64'),
    serial: 1,
    addresses: [`172.17.8.${number}`],
    name: `core-${number}`,
    machine: `m${number}`,
    endpoint: null,
    block: null,
    guest: false,
    ...change,
  }
}

/** `roster` has these members, and secret 0 unless it is changed. A number stands for `member` of it. */
export function roster(members: readonly (Member | number)[], change: Partial<Roster> = {}): Roster {
  const records = members.map(one => (typeof one === 'number' ? member(one) : one))
  return decodeRoster({ ...firstRoster(secret(0), member(1)), members: records, ...change }, 'roster')
}

/** `Core` is the core of `core-1` after its first tick. The test plays its host, and all other machines. */
export class Core {
  readonly state: State
  /** All effects that `take` has not taken. */
  effects: Effect[] = []
  #nowMs = 0
  #count = 1000

  constructor(saved?: Roster, boot: Partial<Boot> = {}) {
    const { key, addresses, name, machine } = member(1)
    const whole: Boot = {
      settings: { ...DEFAULTS, secret: secret(0) },
      saved: saved && { key, roster: saved, endpoints: {} },
      key,
      addresses,
      name,
      machine,
      handshakes: new Map(),
      report: {},
      random: () => secret(this.#count++),
      ...boot,
    }
    this.state = start(whole, 0)
    this.pass(0)
  }

  get view(): View {
    return viewOf(this.state)
  }

  give(input: Input): Effect[] {
    const effects = step(this.state, input, this.#nowMs)
    this.effects.push(...effects)
    return effects
  }

  pass(ms: number): Effect[] {
    this.#nowMs += ms
    return this.give({ kind: 'tick' })
  }

  /** Removes the effects of a kind, and returns them. */
  take<Kind extends Effect['kind']>(kind: Kind): Of<Kind>[] {
    const taken = this.effects.filter(effect => effect.kind === kind)
    this.effects = this.effects.filter(effect => effect.kind !== kind)
    return taken as Of<Kind>[]
  }

  /** Knocks at the door, and returns its answer. */
  knock(message: object, used = this.state.roster.secret): unknown {
    this.give({
      kind: 'knock',
      id: this.#count++,
      from: '192.0.2.1',
      secret: used,
      line: JSON.stringify(message),
    })
    return JSON.parse(this.take('answer-knock')[0]!.line ?? 'null')
  }

  /** Answers the poll at `core-N` with a roster, and with more fields. */
  hear(number: number, shown: unknown = this.state.roster, more: object = {}): Effect[] {
    const poll = this.effects.find(
      effect => effect.kind === 'poll' && effect.address === `172.17.8.${number}`,
    ) as Of<'poll'>
    this.effects = this.effects.filter(effect => effect !== poll)
    const body = JSON.stringify({ rev: 'w-1', roster: shown, ...more })
    return this.give({ kind: 'polled', id: poll.id, outcome: { kind: 'answer', body } })
  }

  /** The result is undefined while the command waits. */
  command(command: Command): Result | undefined {
    this.give({ kind: 'command', id: this.#count++, command })
    return this.result()
  }

  result(): Result | undefined {
    return this.take('answer-command')[0]?.result
  }
}
