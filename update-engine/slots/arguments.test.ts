import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { KERNEL_ARGUMENTS_FILE } from '#lib/kernel-arguments.ts'
import { chooseSlot } from './choice.ts'
import { decodeState, encodeState } from './grubenv.ts'
import { inheritedArguments, installArguments } from './host/arguments.ts'
import { withEspFolder } from './host/esp.ts'
import { settleWanted } from './host/wanted-arguments.ts'
import { decodeSlotConfig, encodeSlotConfig } from './slotcfg.ts'
import { initialState, markBad, markGood, type SlotName, type SlotState } from './state.ts'

const verity = { rootHash: 'a'.repeat(64), salt: 'b'.repeat(64), dataBlocks: 1 }
const configOf = (slot: SlotName) => ({ slot, version: '1.0.0', verity, words: ['quiet', 'ro'] })

/** One folder stands for the root and the ESP. test/vm/kernel-arguments.test.ts has the real GRUB. */
async function makeMachine(t: Test) {
  const root = await mkdtemp(join(tmpdir(), 'orlop-arguments-'))
  t.teardown(() => rm(root, { recursive: true }))
  const read = (path: string) => readFile(join(root, path), 'utf8')
  const write = async (path: string, text: string | Uint8Array) => {
    await mkdir(dirname(join(root, path)), { recursive: true })
    await writeFile(join(root, path), text)
  }
  const state = async () => decodeState(Buffer.from(await read('grub/grubenv')))
  const save = (next: SlotState) => write('grub/grubenv', encodeState(next))
  await save(initialState({ b: true }))
  for (const slot of ['a', 'b'] as const) await write(`${slot}/slot.cfg`, encodeSlotConfig(configOf(slot)))
  const now = { boots: 0, slot: 'a' as SlotName, commandLine: '' }
  const settle = async (isGood = false, isRetried = false) => {
    if (isGood) await save(markGood(await state(), now.slot))
    return (
      await withEspFolder(root, esp => settleWanted(esp, now.slot, { root, ...now, isGood, isRetried }))
    ).state
  }
  const boot = async () => {
    const { slot, triesLeft, after } = chooseSlot(await state())
    await save(after)
    await write('proc/sys/kernel/random/boot_id', `${++now.boots}\n`)
    const lines = [...(await read(`${slot}/slot.cfg`)).matchAll(/^(if)?.*slotargs="(.*)".*\n/gm)]
    const words = lines.findLast(([, condition]) => !condition || triesLeft > 0)![2]!
    Object.assign(now, { slot, commandLine: `${words} orlop.tries=${triesLeft}` })
    return `${slot}: ${words.replaceAll(/ orlop\.\S+/g, '')}`
  }
  const want = (text: string) => write(KERNEL_ARGUMENTS_FILE, text).then(() => settle())
  await boot()
  return { root, read, write, state, save, settle, boot, want }
}

t.test('good arguments are kept, bad ones undone, and removed ones gone', async t => {
  const { root, read, state, save, settle, boot, want } = await makeMachine(t)
  t.equal(await want('# Mine.\r\n+good\r\n-quiet\r\n'), 'next-boot')
  t.equal(await settle(true), 'next-boot', 'the boot that asks for them proves nothing')
  t.strictSame([await boot(), await settle(true)], ['a: ro good', 'active'])
  await boot()
  await want('+bad')
  t.strictSame(
    [await boot(), await settle(), await boot(), await boot()],
    ['a: quiet ro bad', 'active', 'a: quiet ro bad', 'a: ro good'],
  )
  t.strictSame([await settle(true), await boot(), await settle(true)], ['undone', 'a: ro good', 'undone'])
  t.strictSame(
    decodeSlotConfig(await read('a/slot.cfg'), ''),
    configOf('a'),
    'earlier releases read their own lines',
  )
  t.match(
    await inheritedArguments(root, { ...configOf('b'), words: ['new', 'quiet'] }),
    /^slotargs="new good orlop.slot=b .*\n# failed \+bad\n$/m,
  )
  await save(markBad(await state(), 'a'))
  t.strictSame([await boot(), await settle(true)], ['b: ro good', 'undone'], 'a fall-back has the good ones')
  t.strictSame([await settle(false, true), await boot()], ['next-boot', 'b: quiet ro bad'])
  t.strictSame([await want(''), await boot(), await settle(true)], ['next-boot', 'b: quiet ro', 'active'])
  t.equal(await read('b/slot.cfg'), encodeSlotConfig(configOf('b')))
})

t.test('the next boot repairs a file that a power cut has torn', async t => {
  const { read, write, settle, boot, want } = await makeMachine(t)
  await want('+good')
  const whole = await read('a/slot.cfg')
  const seen = new Set()
  for (let end = encodeSlotConfig(configOf('a')).length; end < whole.length; end += 13) {
    await write('a/slot.cfg', `${whole.slice(0, end)}\0\0`)
    await boot()
    await settle(true)
    seen.add(await boot())
  }
  t.strictSame([...seen], ['a: quiet ro good'])
})

t.test('the installer, a slot that is marked bad, and what is refused', async t => {
  const { root, write, state, save, settle, boot, want } = await makeMachine(t)
  await installArguments(root, 'a', { add: ['needed'], remove: [] })
  t.strictSame([await boot(), await want('+needed')], ['a: quiet ro needed', 'active'])
  await save(markBad(await state(), 'a'))
  await want('+other')
  t.equal(await boot(), 'b: quiet ro other')
  await t.rejects(want('\nquiet'), /kernel-arguments:2: write \+WORD/)
  await write('b/slot.cfg.sig', 'signature')
  await t.rejects(want('+more'), /signed by your Secure Boot keys/)
  t.equal(await want('+quiet'), 'active')
  await write('run/orlop/state-lost', '')
  await t.rejects(settle(), /STATE is lost/)
})
