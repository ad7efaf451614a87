// The dates of channels, on machines and from signers whose clocks are wrong.
import { utimes } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { describeFailure } from '#lib/errors.ts'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror, seal } from '../../test/lib/update/mirror.ts'
import { ARCH, CHANNEL_TYPE } from '../release/channel.ts'
import { firstRoot } from '../release/root.ts'
import { readChannel } from './lookup.ts'

const signer = new Mirror('')
const root = firstRoot(signer.rootDocument(), 'root')
const at = (day: number): number => Date.UTC(2027, 0, 1 + day)
const text = (day: number): string => new Date(at(day)).toISOString().replace('.000', '')

/** A channel as it is signed on this day. */
function signed(day: number, change = {}): Buffer {
  const dates = { version: at(day) / 1000, created: text(day), expires: text(day + 7) }
  const rest = { minRollbackIndex: 0, releases: [], revoked: [`1.0.${day + 1000}`], ...change }
  return seal(CHANNEL_TYPE, { type: 'channel', channel: 'stable', arch: ARCH, ...dates, ...rest }, [
    signer.key,
  ])
}

/** `check` returns "taken", or the code and the line of the failure. */
function machineWith(stored?: { bytes: Buffer; day: number }) {
  const [lines, revoked]: string[][] = [[], []]
  const check = async (day: number, bytes: Buffer, { date = undefined, ...more } = {}): Promise<string> => {
    const trust = {
      readChannel: async () => stored?.bytes,
      storedAt: async () => at(stored.day),
      saveChannel: async (_, bytes) => {
        stored = { bytes, day }
      },
    }
    const source = { name: 'mirror', date, read: async () => bytes }
    const heard = channel => void revoked.push(...channel.revoked)
    const look = {
      source,
      trust,
      group: 'stable',
      now: at(day),
      warn: line => lines.push(line),
      heard,
      ...more,
    }
    return await readChannel(look, root).then(
      () => 'taken',
      error => `${error.codeName}: ${describeFailure(error)}`,
    )
  }
  return { check, lines, revoked }
}

t.test('a channel from the future is refused and not stored', async t => {
  const { check, revoked } = machineWith()
  for (const more of [{}, { takesExpired: true }])
    t.match(
      await check(0, signed(365), more),
      /^clock: \S+ is dated 2028-01-01T00:00:00Z, and this machine's clock says 2027-01-01T00:00:00Z; set this clock if it is behind; else the signer's was ahead/,
    )
  t.equal(revoked[0], '1.0.1365', 'its revocations count')
  t.equal(await check(0, signed(0)), 'taken')
  t.equal(await check(0, signed(1)), 'taken', 'a day is tolerated')
  t.equal(await check(0, signed(0, { version: at(365) / 1000 })), 'taken', 'the number is not judged')
})

t.test('a machine whose clock was never set goes on updating, and refuses a replay', async t => {
  const { check } = machineWith()
  const unset = { isClockUnset: true }
  t.equal(await check(-300, signed(0), unset), 'taken')
  t.equal(await check(-300, signed(1), unset), 'taken')
  t.match(await check(-300, signed(0), unset), /^clock: .* this machine has seen/)
  t.match(await check(1, signed(0)), /^channelWentBack: /, 'also when the clock has been set')
})

t.test('a machine knows by the date of its image that its clock was never set', async t => {
  const machine = await TestMachine.make(blocksOf([1]), {
    slotBytes: 1 << 16,
    trusted: signer.rootDocument(),
  })
  t.teardown(() => machine.remove())
  const later = (days: number): Date => new Date(Date.now() + days * 86_400_000)
  const check = async (days: number): Promise<string> => {
    const dates = { created: later(days).toISOString(), expires: later(days + 7).toISOString() }
    await machine.write('mirror/channel/amd64/stable.json', signed(days, dates))
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true, from: join(machine.folder, 'mirror') })
    return engine.status.reason
  }
  t.match(await check(130), /and this machine's clock says/)
  await utimes(join(machine.folder, 'usr/lib/os-release'), later(100), later(100))
  t.equal(await check(130), 'the channel offers no release')
})

t.test('a stored channel from the future', async t => {
  const stored = { bytes: signed(365), day: 0 }
  t.match(await machineWith(stored).check(1, stored.bytes), /^clock: /)
  t.equal(
    await machineWith(stored).check(1, signed(1, { version: at(365) / 1000 + 1 })),
    'taken',
    'a higher number',
  )
  const { check, lines } = machineWith(stored)
  t.match(await check(-20, signed(-20)), /^clock: /, 'stays for one that had expired when it was stored')
  t.equal(await check(2, signed(2)), 'taken', 'gives way to one that was recreated')
  t.match(
    lines.join('\n'),
    /^the stored channel stable is dated 2028-01-01T00:00:00Z, in the future; \S+ replaces it$/,
  )
  t.match(await check(2, signed(1)), /^channelWentBack: /, 'once')
})

t.test('setting the clock back does not open a replay', async t => {
  const { check, revoked } = machineWith({ bytes: signed(0), day: 0 })
  for (const day of [-100, -3])
    t.match(
      await check(day, signed(day)),
      /^clock: .*; set this machine's clock; if it is right, run `sudo rm \/var\/lib\/update_engine\/channel-stable.json`$/,
    )
  t.strictSame(revoked, [])
})

t.test("an expired channel: the mirror's clock chooses the words, and nothing else", async t => {
  const { check, revoked } = machineWith()
  const stale = 'expired: mirror/channel/amd64/stable.json expired on 2027-01-08T00:00:00Z'
  const own = `${stale} by this machine's clock, which says 2027-01-31T00:00:00Z`
  t.equal(await check(30, signed(0), { date: at(30) }), `${stale}; sign it again and copy it to the mirror`)
  t.equal(
    await check(30, signed(0), { date: at(1) }),
    `${own}; the mirror's clock says 2027-01-02T00:00:00Z, so this one is probably ahead: set it`,
  )
  t.equal(
    await check(30, signed(0)),
    `${own}; set this clock if it is ahead; else sign it again and copy it to the mirror`,
  )
  t.equal(revoked[0], '1.0.1000', 'its revocations count')
  t.equal(await check(1, signed(0), { date: at(30) }), 'taken')
})
