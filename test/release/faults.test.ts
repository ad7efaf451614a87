// Each write and each flush of an update fails once, or is lost by a disk that says that all is well: the machine boots the
// whole old or the whole new system, and the next update ends in the new one.
import { mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { blocksOf, TestMachine } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'

const range = (from, to) => Array.from({ length: to - from }, (_, index) => from + index)
const SLOT_BYTES = 4 << 20
const WRITES_MAX = 500

t.setTimeout(patience(300_000))

const probe = await open(import.meta.filename)
const handles = Object.getPrototypeOf(probe)
await probe.close()

/**
 * Has the write with this number fail while `use` runs, or be lost when there is no code.
 *
 * @returns what it was, once it has come to it
 */
async function withFault({ at, code }, use) {
  let count = 0
  let fired = ''
  const own = new Map(['write', 'writeFile', 'sync', 'datasync'].map(name => [name, handles[name]]))
  for (const [name, call] of own)
    handles[name] = async function (...words) {
      if (++count !== at) return await call.apply(this, words)
      fired = name
      if (code !== undefined)
        throw Object.assign(new Error(`${code}: planted, ${name}`), { code, syscall: name })
      return name === 'write' ? { bytesWritten: words[2] ?? words[0].length, buffer: words[0] } : undefined
    }
  try {
    await use()
  } finally {
    for (const [name, call] of own) handles[name] = call
  }
  return fired
}

for (const code of ['EIO', 'ENOSPC', undefined])
  t.test(code ?? 'lost', async t => {
    const kinds = new Set()
    let refused = 0
    const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
    t.teardown(() => rm(mirror.folder, { recursive: true }))
    const trusted = mirror.rootDocument()
    const root = blocksOf([...range(0, 100), ...range(5000, 5300), ...range(200, 400)])
    await mirror.channel([await mirror.release({ version: '1.1.0', root })])
    for (let at = 1; ; at++) {
      const machine = await TestMachine.make(blocksOf(range(0, 400)), { slotBytes: SLOT_BYTES, trusted })
      const update = async () => {
        const engine = await machine.engine()
        await engine.check({ isOnDemand: true, from: mirror.folder })
        return engine.status
      }
      let status = {}
      const fired = await withFault({ at, code }, async () => {
        // An update that cannot even save its state throws, which would end the process.
        status = await update().catch(error => ({ hasFailed: true, reason: String(error.message) }))
      })
      if (fired !== '') {
        kinds.add(fired)
        const name = `${fired} ${at}`
        if (status.hasFailed) refused++
        // A write that only reports progress may fail without failing the update.
        else t.equal(status.operation, 'UPDATED_NEED_REBOOT', name)
        if (status.hasFailed && code !== undefined)
          t.match(status.reason, new RegExp(`^[^\\n]*${code}[^\\n]*$`), name)
        t.match(await machine.boot(), /^1\.[01]\.0$/, name)
        await update()
        t.equal(await machine.boot(), '1.1.0', name)
      }
      await machine.remove()
      if (fired === '') break
      if (at === WRITES_MAX) t.fail('the writes do not end')
    }
    t.strictSame([...kinds].sort(), ['datasync', 'sync', 'write', 'writeFile'])
    t.ok(refused > 5, `${refused} were noticed`)
  })
