import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { PROBE_EXIT_STATUS, probeSector } from '../probe-sector.ts'
import { lastProbe, parseAnswer, tryKvm } from './accelerator.ts'
import type { Programs } from './programs.ts'

/** Programs whose QEMU is a shell script. */
function qemu(script: string): Programs {
  const command = () => ({ file: '/bin/sh', args: ['-c', script], env: { PATH: process.env.PATH ?? '' } })
  return { command, dataFolders: [], ovmf: { code: '', variables: '' } }
}

t.test('a kept answer counts only for its own question', async t => {
  const text = '{"question":"boot1 /usr/bin/qemu","accelerator":"kvm"}'
  t.equal(parseAnswer(text, 'boot1 /usr/bin/qemu'), 'kvm')
  t.equal(parseAnswer(text, 'boot2 /usr/bin/qemu'), undefined)
  for (const bad of ['', 'null', '[]', '{"question":"q"}', '{"question":"q","accelerator":"hvf"}'])
    t.equal(parseAnswer(bad, 'q'), undefined, bad)
})

t.test('the probe is a boot sector', async t => {
  const sector = probeSector()
  t.equal(sector.length, 512)
  t.strictSame([...sector.subarray(510)], [0x55, 0xaa])
  t.equal(sector[0], 0xfa)
  t.equal(PROBE_EXIT_STATUS, 33)
})

t.test('a busy device is tried again, and a failure of KVM is remembered with its cause', async t => {
  const cache = t.testdir()
  const works = qemu(`exit ${PROBE_EXIT_STATUS}`)
  const busy = qemu('echo "ioctl(KVM_CREATE_VM) failed: 16 Device or resource busy" >&2; exit 1')
  t.match(await tryKvm(busy, cache, undefined), { cure: 'VirtualBox' })
  t.match(await lastProbe(cache), { cure: 'VirtualBox' })
  t.match(await tryKvm(works, cache, undefined), { cause: 'only with a raw image' })

  const stops = qemu('echo "KVM internal error. Suberror: 1" >&2; exec sleep 1000')
  const cause = 'a test guest failed (QEMU: KVM internal error. Suberror: 1)'
  t.equal((await tryKvm(stops, cache, undefined))?.cause, cause)
  t.equal((await tryKvm(works, cache, undefined))?.cause, cause)

  const path = join(cache, 'accelerator.json')
  const { question } = JSON.parse(await readFile(path, 'utf8'))
  await writeFile(path, JSON.stringify({ question, accelerator: 'tcg' }))
  t.match(await tryKvm(works, cache, undefined), { cause: 'only with a raw image' }, 'tcg without a cause')
  await writeFile(path, JSON.stringify({ question, accelerator: 'kvm' }))
  t.equal(await tryKvm(busy, cache, undefined), undefined)
})
