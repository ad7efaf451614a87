// An agent on a machine in a folder: real files, a real folder of releases, a boot loader that decides as GRUB does.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { blocksOf, TestMachine } from '../../test/lib/update/machine.ts'
import { Mirror, makeKey } from '../../test/lib/update/mirror.ts'
import { describeBootFile, PIECE_BYTES } from '../release/sums.ts'

const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index)
const OLD = range(0, 600)
/** One block changed, two put in, the rest moved. */
const NEW = [...range(0, 100), 7000, ...range(101, 300), 8000, 8001, ...range(300, 600)]
const SLOT_BYTES = 8 << 20

async function setUp(t) {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(blocksOf(OLD), {
    slotBytes: SLOT_BYTES,
    trusted: mirror.rootDocument(),
  })
  t.teardown(async () => {
    await machine.remove()
    await rm(mirror.folder, { recursive: true })
  })
  const update = async (request = {}) => {
    const engine = await machine.engine()
    await engine.check({ isOnDemand: true, from: mirror.folder, ...request })
    return engine.status
  }
  return { mirror, machine, update }
}

t.test('a release is installed, booted and found good', async t => {
  const { mirror, machine, update } = await setUp(t)
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })])
  const status = await update()
  t.match(status, { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0', hasFailed: false }, status.reason)
  t.match(await machine.slots(), { order: ['b', 'a'], a: { good: true }, b: { tries: 3, good: false } })
  const waiting = join(machine.folder, 'run/update_engine/need-reboot')
  t.strictSame(JSON.parse(await readFile(waiting, 'utf8')), { version: '1.1.0', slot: 'b' })
  t.ok(status.toFetch < 40 * 4096, `${status.toFetch} bytes are to be fetched`)
  t.match(
    await update(),
    { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.1.0' },
    'asked again it still waits',
  )

  t.equal(await machine.boot(), '1.1.0')
  t.match(await update(), { operation: 'IDLE', reason: 'this is the newest version' })
  const outcome = JSON.parse(
    await readFile(join(machine.folder, 'var/lib/update_engine/outcome.json'), 'utf8'),
  )
  t.match(outcome, { outcome: 'good', version: '1.1.0' })
})

t.test('a version that is not healthy goes away by itself, and is remembered', async t => {
  const { mirror, machine, update } = await setUp(t)
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })])
  await update()
  const line = {
    at: 'x',
    slot: 'b',
    version: '1.1.0',
    reason: 'containerd.service is not active',
    log: 'exit 1',
  }
  for (let count = 0; count < 3; count++) {
    t.equal(await machine.boot({ isHealthy: false }), '1.1.0')
    t.match(await update(), { operation: 'IDLE', reason: 'this boot has not been found healthy yet' })
  }
  await machine.write('var/lib/update_engine/boots.jsonl', `{"torn\n${JSON.stringify(line)}\n`)
  t.equal(await machine.boot(), '1.0.0')
  t.match(await update(), {
    operation: 'IDLE',
    reason: /1\.1\.0 has failed here before \(containerd.service is not active/,
  })
  const outcome = JSON.parse(
    await readFile(join(machine.folder, 'var/lib/update_engine/outcome.json'), 'utf8'),
  )
  t.match(outcome, {
    outcome: 'fell-back',
    version: '1.1.0',
    reason: 'containerd.service is not active\nexit 1',
  })
  t.match(await update({ retries: true }), { operation: 'UPDATED_NEED_REBOOT' })
  await mirror.channel([
    await mirror.release({ version: '1.1.0', root: blocksOf(NEW) }),
    await mirror.release({ version: '1.2.0', root: blocksOf(range(5, 500)) }),
  ])
  t.match(
    await update(),
    { operation: 'UPDATED_NEED_REBOOT', newVersion: '1.2.0' },
    'a newer one takes its place',
  )
  t.equal(await machine.boot(), '1.2.0')
})

t.test('an initrd that has changed in part', async t => {
  const old = blocksOf(range(0, 80))
  const initrd = Buffer.concat([
    old.subarray(0, 6 * PIECE_BYTES),
    blocksOf(range(900, 910)),
    Buffer.from('end'),
  ])
  const vmlinuz = Buffer.from('kernel')
  const REMOTE = 'release/amd64/1.1.0/initrd'
  const prepare = async (t, change = {}) => {
    const { mirror, machine, update } = await setUp(t)
    await machine.write('esp/a/vmlinuz', vmlinuz)
    await machine.write('esp/a/initrd', old)
    await mirror.channel([
      await mirror.release({ version: '1.1.0', root: blocksOf(OLD), vmlinuz, initrd }, change),
    ])
    const installs = async toFetch => {
      const status = await update()
      t.match(status, { operation: 'UPDATED_NEED_REBOOT', toFetch }, status.reason)
      t.ok(initrd.equals(await readFile(join(machine.folder, 'esp/b/initrd'))))
    }
    const refuses = async reason => {
      t.match(await update(), { hasFailed: true, reason })
      t.match(await machine.slots(), { b: { tries: 0 } })
    }
    return { mirror, machine, installs, refuses }
  }
  await t.test('costs that part, whatever another release has left behind', async t => {
    const { machine, installs } = await prepare(t)
    await machine.write('var/lib/update_engine/boot/initrd', blocksOf(range(200, 400)))
    await installs(initrd.length - 6 * PIECE_BYTES)
  })
  await t.test('comes whole from a release without a list of pieces', async t => {
    const unlisted = (name, bytes) => ({ ...describeBootFile(name, bytes).file, sums: undefined })
    const boot = { vmlinuz: unlisted('vmlinuz', vmlinuz), initrd: unlisted('initrd', initrd) }
    await (await prepare(t, { boot })).installs(initrd.length)
  })
  await t.test('comes whole from a mirror that has not copied the list', async t => {
    const { mirror, installs } = await prepare(t)
    await rm(join(mirror.folder, `${REMOTE}.sums`))
    await installs(initrd.length)
  })
  await t.test('is refused with the list of another file', async t => {
    const { mirror, refuses } = await prepare(t)
    await mirror.write(`${REMOTE}.sums`, describeBootFile('initrd', old.subarray(0, initrd.length)).sums)
    await refuses(/initrd\.sums is damaged/)
  })
  await t.test('is refused with a wrong byte, and only that piece is fetched again', async t => {
    const { mirror, installs, refuses } = await prepare(t)
    await mirror.write(REMOTE, initrd.with(6 * PIECE_BYTES, initrd[6 * PIECE_BYTES] ^ 1))
    await refuses(/initrd does not match the release's hash/)
    await mirror.write(REMOTE, initrd)
    await installs(PIECE_BYTES)
  })
})

t.test('a kernel that was fetched before a cut is not fetched again', async t => {
  const { mirror, machine, update } = await setUp(t)
  const [vmlinuz, initrd] = [1, 2].map(fill => Buffer.alloc(3_000_000, fill))
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(OLD), vmlinuz, initrd })])
  await machine.write('var/lib/update_engine/boot/vmlinuz', vmlinuz)
  await machine.write('var/lib/update_engine/boot/initrd', initrd.subarray(0, 10 * PIECE_BYTES + 5))
  const status = await update()
  t.match(
    status,
    { operation: 'UPDATED_NEED_REBOOT', toFetch: initrd.length - 10 * PIECE_BYTES },
    status.reason,
  )
  t.strictSame(await readFile(join(machine.folder, 'esp/b/initrd')), initrd)
  await t.rejects(readFile(join(machine.folder, 'var/lib/update_engine/boot/vmlinuz')), { code: 'ENOENT' })
  t.equal(await machine.boot(), '1.1.0')
})

t.test('an update is taken back', async t => {
  const { mirror, machine, update } = await setUp(t)
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })])
  await update()
  const engine = await machine.engine()
  await engine.reset()
  t.match(engine.status, { operation: 'IDLE', newVersion: '0.0.0' })
  t.equal(await machine.boot(), '1.0.0')
})

t.test('the status says since when all checks have failed', async t => {
  const { mirror, machine, update } = await setUp(t)
  await mirror.write('channel/amd64/stable.json', Buffer.from('<html>'))
  const first = await update()
  t.equal(first.failingSince, first.lastCheckedTime)
  await writeFile(
    join(machine.folder, 'run/update_engine/status.json'),
    JSON.stringify({ ...first, failingSince: 5 }),
  )
  t.equal((await update()).failingSince, 5)
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })])
  t.equal((await update()).failingSince, undefined)
})

t.test('an update is taken back after a later check has failed', async t => {
  const { mirror, machine, update } = await setUp(t)
  await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })])
  await update()
  await mirror.write('channel/amd64/stable.json', Buffer.from('<html>'))
  t.match(await update(), { hasFailed: true })
  await (await machine.engine()).reset()
  await t.rejects(readFile(join(machine.folder, 'run/update_engine/need-reboot')), { code: 'ENOENT' })
  t.equal(await machine.boot(), '1.0.0')
})

t.test('what is not as it was signed never reaches the boot loader', async t => {
  const { mirror, machine, update } = await setUp(t)
  const good = async () => [await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })]
  const release = file => join(mirror.folder, 'release/amd64/1.1.0', file)
  const flip = async file => {
    const bytes = await readFile(file)
    bytes[bytes.length >> 1] ^= 1
    await writeFile(file, bytes)
  }
  const cases = [
    [
      'another key signs the channel',
      async () => {
        const other = new Mirror(mirror.folder)
        await other.channel(await good())
      },
      /stable.json has 0 of the 1 required signatures/,
    ],
    [
      'the release is another one than the channel names',
      async () => {
        const offered = await good()
        await mirror.release({ version: '1.1.0', root: blocksOf(range(1, 50)) })
        await mirror.channel(offered)
      },
      /release.json is not the document that the channel names/,
    ],
    [
      'a byte of the image',
      async () => {
        await mirror.channel(await good())
        // Of a block that no other version has.
        const bytes = await readFile(release('root.img'))
        bytes[100 * 4096 + 7] ^= 1
        await writeFile(release('root.img'), bytes)
      },
      /root.img: the chunk at byte \d+ does not match the release's hash/,
    ],
    [
      'the image is cut off',
      async () => {
        await mirror.channel(await good())
        await writeFile(release('root.img'), (await readFile(release('root.img'))).subarray(0, 5000))
      },
      /root.img ends at byte/,
    ],
    [
      'the index',
      async () => {
        await mirror.channel(await good())
        const bytes = await readFile(release('root.idx'))
        bytes[40] ^= 1
        await writeFile(release('root.idx'), bytes)
      },
      /root.idx: the head is damaged/,
    ],
    [
      'the kernel',
      async () => {
        await mirror.channel(await good())
        await flip(release('vmlinuz'))
      },
      /vmlinuz does not match the release's hash/,
    ],
    [
      'a file is missing',
      async () => {
        await mirror.channel(await good())
        await rm(release('initrd'))
      },
      /initrd is missing/,
    ],
    [
      'the root hash is a wrong one',
      async () => {
        const root = blocksOf(NEW)
        await mirror.release({ version: '1.1.0', root })
        const envelope = JSON.parse(await readFile(release('release.json'), 'utf8'))
        const document = JSON.parse(Buffer.from(envelope.payload, 'base64').toString())
        document.root.verity.rootHash = 'ab'.repeat(32)
        await mirror.channel([await mirror.release({ version: '1.1.0', root }, { root: document.root })])
      },
      /assembled image has the root hash/,
    ],
    [
      'too large for the slot',
      async () => {
        await mirror.channel([await mirror.release({ version: '1.1.0', root: blocksOf(range(0, 2100)) })])
      },
      /needs \d+ bytes, and slot b has 8388608/,
    ],
    [
      'another boot loader',
      async () => {
        await mirror.channel([
          await mirror.release({ version: '1.1.0', root: blocksOf(NEW) }, { bootInterface: 2 }),
        ])
      },
      /needs a different boot loader than this disk has/,
    ],
  ]
  for (const [name, damage, reason] of cases) {
    await damage()
    const status = await update()
    t.match(status, { operation: 'IDLE', hasFailed: true, reason }, name)
    t.equal((await machine.slots()).order[0], 'a', name)
    t.equal(await machine.boot(), '1.0.0', name)
  }
  await mirror.channel(await good())
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT' }, 'and then the good one')
  t.equal(await machine.boot(), '1.1.0')
})

t.test('an old channel is not taken again, a stale one only by hand', async t => {
  const { mirror, machine, update } = await setUp(t)
  const offered = await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })
  await mirror.channel([])
  t.match(await update(), { reason: 'the channel offers no release' })
  mirror.channelVersion = 0
  await mirror.channel([offered], { version: 0 + 1 })
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT' }, 'the same number is not a step back')
  await (await machine.engine()).reset()
  await mirror.channel([offered], { version: 9 })
  await update()
  await (await machine.engine()).reset()
  await mirror.channel([offered], { version: 8 })
  t.match(await update(), { hasFailed: true, reason: /has version 8, and this machine has seen 9/ })
  await mirror.channel([offered], { version: 10, expires: '2020-01-01T00:00:00Z' })
  t.match(await update(), { operation: 'UPDATED_NEED_REBOOT' })
  t.match(
    machine.lines.join('\n'),
    /expired on 2020-01-01T00:00:00Z; it is accepted because it comes from a local folder/,
  )
})

t.test('a rollback index that a channel asks for stays, whatever channel comes later', async t => {
  const { mirror, update } = await setUp(t)
  const offered = await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })
  await mirror.channel([offered], { minRollbackIndex: 3 })
  t.match(await update(), { operation: 'IDLE', reason: /is below this machine's rollback index/ })
  await mirror.channel([offered], { minRollbackIndex: 0 })
  t.match(await update(), { operation: 'IDLE', reason: /is below this machine's rollback index/ })
  await mirror.channel([offered], { arch: 'arm64' })
  t.match(await update(), { hasFailed: true, reason: /stable.json is for arm64/ })
})

t.test('a stolen key is useless after a new root', async t => {
  const { mirror, update } = await setUp(t)
  const offered = await mirror.release({ version: '1.1.0', root: blocksOf(NEW) })
  const fresh = makeKey()
  await mirror.writeRoot(2, mirror.rootDocument(2, [fresh]))
  await mirror.channel([offered])
  t.match(await update(), { hasFailed: true, reason: /stable.json has 0 of the 1 required/ })
  await rm(join(mirror.folder, 'root'), { recursive: true })
  t.match(
    await update(),
    { hasFailed: true, reason: /stable.json has 0 of the 1 required/ },
    'the new root is remembered',
  )
})
