// Each checker is shown a history that is right, and then the smallest one that it must refuse.

import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { NOBODY, type Who } from '../../../../daemons/etcd/users/types.ts'
import { Violation } from '../../check/violation.ts'
import type { Write } from '../model/model.ts'
import { below, get, only, put, remove, txn } from '../model/requests.ts'
import { countPaths } from '../paths.ts'
import { CallChecker } from './calls.ts'
import { HashChecker } from './hashes.ts'
import { LeaseChecker } from './leases.ts'
import { Ledger } from './ledger.ts'
import { LockChecker } from './locks.ts'
import { WatchChecker } from './watch.ts'

/** `Books` is a ledger with a member that does just what the model does. */
class Books {
  readonly paths = countPaths()
  readonly ledger = new Ledger(this.paths)
  index = 0

  commit(change: Write, { who = NOBODY as Who, sequence = this.index + 1, revision = 0 } = {}) {
    const { ledger } = this
    const marks = {
      get revision() {
        return revision || ledger.state.revision
      },
      get compactRevision() {
        return ledger.state.compactRevision
      },
    }
    ledger.applied('a1', ++this.index, () => ({ session: 1, sequence, change, who }), marks)
  }
}

/** `verdictOf` names the checker that refuses, or says `right`. */
function verdictOf(act: () => unknown): string {
  try {
    act()
    return 'right'
  } catch (error) {
    if (!(error instanceof Violation)) throw error
    return error.checker
  }
}

const written = (revision: number) => ({ type: 'put', revision, prevKv: undefined }) as const

t.test('a write has one entry between its call and its answer', t => {
  const A = put('a', '1')
  const judge = (story: (books: Books, calls: CallChecker) => void) => {
    const books = new Books()
    return verdictOf(() => story(books, new CallChecker(books.ledger, books.paths)))
  }
  const answering = (
    answer: Parameters<ReturnType<CallChecker['write']>>[0],
    before: number,
    after: number,
  ) =>
    judge((books, calls) => {
      const check = calls.write(A)
      for (let count = 0; count < before; count++) books.commit(A)
      check(answer)
      for (let count = 0; count < after; count++) books.commit(A)
    })
  t.equal(answering(written(2), 1, 0), 'right')
  t.equal(answering(ERRORS.timeout, 0, 1), 'right', 'an open write may happen later')
  t.equal(answering(ERRORS.noLeader, 0, 0), 'right')
  t.equal(answering(written(3), 1, 0), 'v3-linearizability', 'another revision')
  t.equal(answering(written(2), 0, 1), 'v3-linearizability', 'answered before it happened')
  t.equal(answering(written(2), 1, 1), 'v3-linearizability', 'happened twice')
  t.equal(answering(ERRORS.noLeader, 0, 1), 'v3-linearizability', 'happened after it failed for good')
  t.equal(answering(ERRORS.noLeader, 1, 0), 'v3-linearizability', 'failed for good after it happened')
  const explainedByOlder = judge((books, calls) => {
    calls.write(A)
    books.commit(A)
    calls.write(A)(written(2))
  })
  t.equal(explainedByOlder, 'v3-linearizability', 'an entry from before the call')
  t.end()
})

t.test('a read shows a state between its call and its answer', t => {
  const books = new Books()
  books.commit(put('a', '1'))
  books.commit(put('a', '2'))
  const { ledger } = books
  const calls = new CallChecker(ledger, books.paths)
  const at = (position: number) => ledger.model.read(ledger.states[position]!, get(only('a')), '')
  const judge = (options: object, answer: unknown, memberIndex = 0) =>
    verdictOf(() => calls.read(get(only('a'), options), '', memberIndex)(answer as never))
  t.equal(judge({}, at(2)), 'right')
  t.equal(judge({}, at(1)), 'v3-linearizability')
  t.equal(judge({ serializable: true }, at(1)), 'right')
  t.equal(judge({ serializable: true }, at(1), 2), 'v3-history', 'older than the member itself')
  t.equal(judge({ revision: 2 }, { ...at(1), revision: 3 }), 'right')
  t.equal(judge({ revision: 2 }, at(2)), 'v3-history')
  t.equal(judge({ revision: 3, serializable: true }, ERRORS.futureRevision, 1), 'right')
  t.equal(judge({ revision: 3, serializable: true }, ERRORS.futureRevision, 2), 'v3-history')
  t.equal(judge({ revision: 2, serializable: true }, ERRORS.compacted), 'v3-history')
  t.end()
})

t.test('each member follows the model, which counts a repeated entry once', t => {
  const books = new Books()
  books.commit(put('a', '1'), { sequence: 1 })
  const repeat = (revision: number) => verdictOf(() => books.commit(put('a', '1'), { sequence: 1, revision }))
  t.equal(repeat(2), 'right')
  t.equal(repeat(3), 'v3-history')
  const restart = (compactRevision: number) =>
    verdictOf(() => books.ledger.compare('a2', 1, { revision: 2, compactRevision }))
  t.strictSame([restart(-1), restart(1)], ['right', 'v3-history'])
  t.end()
})

t.test('a right that was revoked allows no write', t => {
  const books = new Books()
  const calls = new CallChecker(books.ledger, books.paths)
  const sender = (user: string) => ({ who: { user, authRevision: books.ledger.state.rights.revision } })
  const change = (fields: object) => {
    calls.write({ type: 'users', ...fields } as Write, 'root')
    books.commit({ type: 'users', ...fields } as Write, sender('root'))
  }
  for (const name of ['root', 'guest']) {
    change({ action: 'addUser', user: name, hash: '' })
    change({ action: 'addRole', role: name })
    change({ action: 'grantRole', user: name, role: name })
  }
  change({ action: 'grantPermission', role: 'guest', permission: { ...below('g'), access: 'write' } })
  change({ action: 'enable' })
  const write = (value: string, memberRevision: number, answer: number) =>
    verdictOf(() => {
      const check = calls.write(put('g/a', value), 'guest')
      books.commit(put('g/a', value), { ...sender('guest'), revision: memberRevision })
      check(written(answer))
    })
  t.equal(write('1', 2, 2), 'right')
  change({ action: 'revokePermission', role: 'guest', ...below('g') })
  t.equal(write('2', 3, 3), 'auth-follows', 'applied')
  t.equal(write('3', 2, 3), 'auth-follows', 'acknowledged')
  calls.write(put('g/a', '4'), 'guest')
  t.equal(
    verdictOf(() => books.commit(put('g/a', '4'), sender('root'))),
    'auth-follows',
    'as another user',
  )
  t.end()
})

t.test('watches', t => {
  const books = new Books()
  books.commit(put('k/a', '1'))
  books.commit(txn([], [put('k/a', '2'), put('k/b', '3')]))
  books.commit(put('other', '4'))
  books.commit(remove(only('k/a')))
  const { model } = books.ledger
  const at = (...revisions: number[]) => revisions.flatMap(revision => model.eventsAt(revision))
  const judge = (story: (watch: WatchChecker) => void, options = {}, isResumed = false) => {
    const flags = { progressNotify: true, noPut: false, noDelete: false, prevKv: true }
    const request = { ...below('k'), ...flags, watchId: 1n, startRevision: 2, ...options }
    const watch = new WatchChecker(model, request, isResumed)
    watch.created(5)
    return verdictOf(() => story(watch))
  }
  const getting = (events: ReturnType<typeof at>, options = {}, isResumed = false) =>
    judge(watch => watch.events(events, events.at(-1)!.kv.modRevision), options, isResumed)
  t.equal(getting(at(2, 3, 5)), 'right')
  t.equal(getting(at(3, 2)), 'watch-ordered')
  t.equal(getting(at(2, 2)), 'watch-unique')
  t.equal(getting(at(2, 5)), 'watch-reliable')
  t.equal(getting(at(2, 3).slice(0, 2)), 'watch-atomic')
  t.equal(getting(at(5), { startRevision: 3 }, true), 'watch-resumable')
  t.equal(getting(at(2, 3, 4)), 'watch-filter', 'outside the range')
  t.equal(getting(at(2), { startRevision: 3 }), 'watch-filter', 'before the start')
  t.equal(getting(at(2, 3, 5), { noDelete: true }), 'watch-filter')
  t.equal(getting(at(2, 3), { prevKv: false }), 'watch-prev')
  const bare = at(3).map(({ kv }) => ({ kv, prevKv: undefined }))
  t.equal(getting(bare, { startRevision: 3 }), 'watch-prev')
  const progressing = (revision: number) =>
    judge(watch => {
      watch.events(at(2, 3), 3)
      watch.progress(revision)
    })
  t.strictSame([2, 4, 5].map(progressing), ['watch-bookmarkable', 'right', 'watch-bookmarkable'])
  books.commit({ type: 'compact', revision: 3 })
  t.equal(getting(bare, { startRevision: 3 }), 'right', 'a compaction takes the value before')
  const cancelling = (startRevision: number) => judge(watch => watch.compacted(3), { startRevision })
  t.strictSame([2, 3].map(cancelling), ['right', 'watch-reliable'])
  t.end()
})

t.test('leases', t => {
  const judge = (story: (leases: LeaseChecker, passTo: (ms: number) => void, expire: () => void) => void) => {
    const books = new Books()
    let nowMs = 0
    const timing = { nowMs: () => nowMs, electionMs: 1000, clockDrift: 0 }
    const leases = new LeaseChecker(books.ledger, timing, books.paths)
    leases.granting(7n, 2)
    books.commit({ type: 'grant', id: 7n, ttlSeconds: 2 })
    const passTo = (ms: number) => {
      nowMs = ms
    }
    return verdictOf(() => story(leases, passTo, () => books.commit({ type: 'revoke', id: 7n })))
  }
  const ending = (atMs: number, answered: 'never' | 'before' | 'after') =>
    judge((leases, passTo, expire) => {
      passTo(1000)
      const renewed = leases.renewing(7n)
      if (answered === 'before') renewed(2)
      passTo(atMs)
      expire()
      if (answered === 'after') renewed(2)
    })
  t.strictSame([ending(1999, 'never'), ending(2000, 'never')], ['lease-alive', 'right'])
  t.strictSame([ending(2999, 'before'), ending(3000, 'before')], ['lease-alive', 'right'])
  t.strictSame([ending(2999, 'after'), ending(3000, 'after')], ['lease-alive', 'right'])
  const living = (untilMs: number, term: number) =>
    judge((leases, passTo) => {
      leases.look({ term: 1, lastIndex: 1, applied: 1 })
      passTo(untilMs)
      leases.look({ term, lastIndex: 1, applied: 1 })
    })
  t.strictSame([living(5000, 1), living(5001, 1), living(5001, 2)], ['right', 'lease-ends', 'right'])
  t.end()
})

t.test('locks', t => {
  const second = (before: (books: Books, locks: LockChecker) => void) => {
    const books = new Books()
    const locks = new LockChecker(books.ledger, books.paths)
    const [first, next] = [1n, 2n].map(lease => {
      books.commit({ type: 'grant', id: lease, ttlSeconds: 2 })
      const locked = locks.locking('lock/a', lease)
      books.commit(put(`lock/a/${lease}`, '', { lease }))
      return locked
    })
    first!('lock/a/1')
    before(books, locks)
    return verdictOf(() => next!('lock/a/2'))
  }
  const verdicts = [
    second(books => books.commit({ type: 'revoke', id: 1n })),
    second(books => books.commit(remove(only('lock/a/1')))),
    second((_, locks) => locks.unlocking(1n)),
  ]
  t.strictSame(verdicts, ['right', 'lock-exclusive', 'lock-exclusive'])
  t.end()
})

t.test('hashes', t => {
  const hashes = new HashChecker(countPaths())
  const judge = (hash: number, compactRevision: number) =>
    verdictOf(() => hashes.hashed('a1', { hash, revision: 5, compactRevision }))
  t.strictSame(
    [judge(1, -1), judge(2, 3), judge(1, -1), judge(1, 3)],
    ['right', 'right', 'right', 'equal-hash'],
  )
  t.end()
})
