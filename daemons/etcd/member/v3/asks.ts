import { type Message, newMessage } from '../../raft/message.ts'
import type { Raft } from '../../raft/raft.ts'
import type { MemberId } from '../../raft/types.ts'
import type { Effects, Moment } from '../effects.ts'
import { Failure } from '../service.ts'
import { predatesV3 } from '../versions.ts'

/** The position of a topic is its number on the wire, so the list may only grow at the end. */
const TOPICS = ['renew', 'timeToLive', 'promote', 'hash'] as const
export type Topic = (typeof TOPICS)[number]

/** `LEADER` addresses a question to the member that leads when it is sent. */
export const LEADER = ''
/** The most values that may wait for an answer. Further questions are refused. */
const WAITING_VALUES_MAX = 65_536
/** The most values in one question. */
const BATCH_VALUES_MAX = 4096
const VALUE_BYTES = 8
/** Numbers start at random below this, so that a reply to an earlier process of this member matches nothing. */
const FIRST_NUMBER_MAX = 2 ** 48

/** A `Serve` answers a question. It may leave `reply` uncalled: the question then comes again. */
export type Serve = (
  topic: Topic,
  values: readonly bigint[],
  reply: (values: readonly bigint[]) => void,
) => void

export interface AsksNeeds {
  id: MemberId
  raft: Pick<Raft, 'leader' | 'term'>
  moment: Pick<Moment, 'nowMs' | 'peers'>
  effects: Pick<Effects, 'asks'>
  electionMs: number
  random: () => number
  serve: Serve
}

interface Question {
  to: MemberId | typeof LEADER
  topic: Topic
  values: readonly bigint[]
  done: (reply: readonly bigint[] | Failure) => void
  startedMs: number
  /** The term and the time in which it was last sent; 0 before that. */
  term: number
  sentMs: number
}

interface Batch {
  values: bigint[]
  dones: ((value: number | Failure) => void)[]
}

/**
 * `Asks` carries questions that are not entries of the log to other members, and repeats them until they are answered.
 * A question and its reply are lists of 64-bit numbers. Every topic is safe to serve twice.
 */
export class Asks {
  readonly #needs: AsksNeeds
  /** By number, oldest first. */
  readonly #questions = new Map<number, Question>()
  readonly #batches = new Map<Topic, Batch>()
  #number = 0
  #waitingValues = 0
  #isOver = false

  constructor(needs: AsksNeeds) {
    this.#needs = needs
  }

  ask(to: Question['to'], topic: Topic, values: readonly bigint[], done: Question['done']): void {
    if (this.#isOver || this.#waitingValues >= WAITING_VALUES_MAX) {
      done(new Failure(this.#isOver ? 'stopped' : 'tooManyRequests', true))
      return
    }
    if (this.#number === 0) this.#number = Math.floor(this.#needs.random() * FIRST_NUMBER_MAX)
    this.#number += 1
    this.#waitingValues += values.length
    const question = { to, topic, values, done, startedMs: this.#needs.moment.nowMs, term: 0, sentMs: 0 }
    this.#questions.set(this.#number, question)
    this.#send(this.#number, question)
  }

  /** `askLeader` asks about one value. All of a turn travel as one question, and so share the leader's barrier. */
  askLeader(topic: Topic, value: bigint, done: (value: number | Failure) => void): void {
    const batch = this.#batches.get(topic) ?? { values: [], dones: [] }
    this.#batches.set(topic, batch)
    batch.dones.push(done)
    if (batch.values.push(value) >= BATCH_VALUES_MAX || this.#isOver) this.flush()
  }

  /** `flush` sends the questions of this turn. */
  flush(): void {
    if (this.#batches.size === 0) return
    for (const [topic, { values, dones }] of this.#batches)
      this.ask(LEADER, topic, values, reply => {
        for (const [at, done] of dones.entries()) done(reply instanceof Failure ? reply : Number(reply[at]))
      })
    this.#batches.clear()
  }

  received({ type, from, context, hintIndex, entries }: Message): void {
    const values = decodeValues(entries[0]?.data)
    const topic = TOPICS[hintIndex]
    if (type === 'reply') this.#settle(context, values)
    else if (topic !== undefined)
      this.#needs.serve(topic, values, reply => this.#post('reply', from, topic, context, reply))
  }

  /** `retry` repeats the questions that may be lost: those of an earlier term, or sent an election timeout ago. */
  retry(): void {
    const { raft, moment, electionMs } = this.#needs
    for (const [number, question] of this.#questions)
      if (question.term !== raft.term || moment.nowMs - question.sentMs >= electionMs)
        this.#send(number, question)
  }

  /** `expire` fails the questions that started before `beforeMs`. */
  expire(beforeMs: number, failure: () => Failure): void {
    for (const [number, { startedMs }] of this.#questions) {
      if (startedMs >= beforeMs) return
      this.#settle(number, failure())
    }
  }

  /** `end` refuses the questions that were not sent yet, and all further ones. */
  end(): void {
    this.#isOver = true
    this.flush()
  }

  #send(number: number, question: Question): void {
    const { id, raft, moment, serve } = this.#needs
    const { topic, values } = question
    const to = question.to === LEADER ? raft.leader : question.to
    // An older member would close the stream on a message that it does not know.
    if (to === '' || predatesV3(moment.peers.find(peer => peer.id === to))) return
    question.term = raft.term
    question.sentMs = moment.nowMs
    if (to === id) serve(topic, values, reply => this.#settle(number, reply))
    else this.#post('ask', to, topic, number, values)
  }

  #settle(number: number, reply: readonly bigint[] | Failure): void {
    const question = this.#questions.get(number)
    if (question === undefined) return
    this.#questions.delete(number)
    this.#waitingValues -= question.values.length
    question.done(reply)
  }

  #post(type: 'ask' | 'reply', to: MemberId, topic: Topic, number: number, values: readonly bigint[]): void {
    const message = newMessage(type, to, this.#needs.id, 0)
    message.context = number
    message.hintIndex = TOPICS.indexOf(topic)
    message.entries = [{ term: 0, index: 0, type: 'normal', data: encodeValues(values) }]
    this.#needs.effects.asks.push(message)
  }
}

function encodeValues(values: readonly bigint[]): Buffer {
  const bytes = Buffer.allocUnsafe(values.length * VALUE_BYTES)
  for (const [at, value] of values.entries()) bytes.writeBigInt64LE(value, at * VALUE_BYTES)
  return bytes
}

function decodeValues(data: Uint8Array = new Uint8Array(0)): bigint[] {
  const view = new DataView(data.buffer, data.byteOffset, data.length)
  const length = Math.floor(data.length / VALUE_BYTES)
  return Array.from({ length }, (_, at) => view.getBigInt64(at * VALUE_BYTES, true))
}
