// The reboot lock keeps restarts and colleagues away from a command, and waits end only without progress.

import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { silent } from '#lib/progress.ts'
import { withLock } from './machines.ts'
import { sideBySide, until, watchProgress } from './session.ts'

/** `lockOf` starts `withLock` on three machines, of which core-02 holds the lock for a colleague. */
async function lockOf(work, { leaving, first = {} } = {}) {
  const names = ['core-01', 'core-02', 'core-03']
  const lockHolders = names.flatMap(name => [`orlop-cluster@${name}`, `id-${name}`])
  const cluster = names.map((name, at) => ({
    machine: { name, machineId: `id-${name}` },
    seen: {
      isHolding: at === 1,
      lockHolders,
      etcd: { hasMajority: true, settings: '', ...(at === 0 && first) },
    },
  }))
  const hold = Promise.withResolvers()
  const script = {}
  const machine = async ({ name }, isOwn) => ({
    run({ text }, { input, output, timeoutMs }) {
      const broken = /^for id in (.*); do$/m.exec(text)[1].split(' ')
      Object.assign(script, {
        name,
        isOwn,
        timeoutMs,
        broken: [...new Set(broken)],
        say: line => output(Buffer.from(line)),
      })
      input.on('end', () => hold.resolve('')).resume()
      return hold.promise
    },
  })
  const session = { reach: { machine }, progress: silent, by: 'ann' }
  const result = withLock(session, cluster, work, cluster[leaving]?.machine).catch(error => error.message)
  await turn()
  return { script, hold, result }
}

t.test('the work begins only when the lock is held, and fails when that is lost', async t => {
  let hasBegun = false
  const { script, hold, result } = await lockOf(() => {
    hasBegun = true
    return new Promise(() => {})
  })
  script.say('waiting\n')
  await turn()
  t.notOk(hasBegun)
  for (const piece of ['loc', 'ked\n']) script.say(piece)
  await turn()
  t.ok(hasBegun)
  hold.resolve('')
  t.equal(await Promise.race([result, turn('goes on')]), 'core-01 has let go of the reboot lock')
})

t.test(
  "only holders that are gone are unlocked: never a colleague's command, or a machine that restarts",
  async t => {
    const held = async options => {
      const { script, result } = await lockOf(async () => 'done', options)
      script.say('locked\n')
      t.strictSame([await result, script.isOwn, script.timeoutMs], ['done', true, Infinity])
      return [script.name, ...script.broken]
    }
    t.strictSame(await held(), ['core-01', 'orlop-cluster@core-01', 'orlop-cluster@core-03'])
    t.equal(
      (await held({ first: { hasMajority: false } }))[0],
      'core-02',
      'it goes through a machine with a majority',
    )
    const [through, ...broken] = await held({ leaving: 0 })
    t.strictSame(
      [through, broken.filter(id => id.startsWith('id-'))],
      ['core-02', ['id-core-01']],
      'and one that stays',
    )
  },
)

t.test('a bug on one server is not taken for its success', async t => {
  const work = async error => (error === undefined ? 'done' : Promise.reject(error))
  await t.rejects(
    sideBySide([undefined, new TypeError('bug'), new UserError('no')], work, 'stopped'),
    TypeError,
  )
})

t.test('a wait goes on while there is progress, and going round in circles is none', async t => {
  let now = 0
  t.capture(performance, 'now', () => now)
  const wait = stateAt => {
    const isNew = watchProgress()
    let count = 0
    const poll = async () => {
      now += 1000
      return ++count === 20 ? { value: 'done' } : { why: `poll ${count}`, isWorking: isNew(stateAt(count)) }
    }
    return until({ pauseMs: 0 }, 3000, poll, why => new Error(why)).catch(error => error.message)
  }
  t.strictSame([await wait(String), await wait(count => String(count % 2))], ['done', 'poll 6'])
})
