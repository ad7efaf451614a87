// The image for real machines: microcode in front of the initrd, firmware, modules on request, and its updates.

import { join } from 'node:path'
import { constants, zstdCompressSync } from 'node:zlib'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage, buildSlot } from '../../build/host/image.ts'
import { type Answered, serveFolder } from '../../build/release/host/serve.ts'
import type { SlotParts } from '../../build/release/host/write.ts'
import { readContent } from '../../build/rootfs/host/read-content.ts'
import { PIECE_BYTES } from '../../update-engine/release/sums.ts'
import { findEarlyFile } from '../lib/early-cpio.ts'
import { patience } from '../lib/pace.ts'
import { checkHealthy } from './lib/checks.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'

const UPDATE_MS = patience(400_000)
const ON_REQUEST = "lsmod | awk '/^(kvm|i915)/ { print $1 }' | sort | xargs"

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const work = await machineFolder(t)
const metal = { root: ROOT, cache: laboratory.cache, progress: silent, variant: 'metal', quick: true }
// A version of its own is compressed as the release below is, so that the machine finds its chunks.
const { images } = await buildImage({ ...metal, out: join(work, 'out'), version: '89.0.0' })
const next = await buildSlot({ ...metal, version: '89.2.0' })
const initrd = Buffer.from(readContent(next.initrd))
const intel = findEarlyFile(initrd, 'kernel/x86/microcode/GenuineIntel.bin')!
const amd = findEarlyFile(initrd, 'kernel/x86/microcode/AuthenticAMD.bin')!
const machine = await startMachine(t, laboratory, {
  disk: { base: images.raw, format: 'raw' },
  // This processor could run virtual machines, so udev would load KVM for it.
  extra: ['-cpu', 'EPYC,+svm,+npt,+x2apic'],
})
await machine.waitBoot()

/** The release with other bytes in all of the initrd behind the microcode, as after the largest change of it. */
function withOtherInitrd(): { parts: SlotParts; packedBytes: number } {
  const at = initrd.indexOf(Buffer.from('28b52ffd', 'hex'), amd.offset + amd.bytes.length)
  const empty = zstdCompressSync(Buffer.alloc(512), { params: { [constants.ZSTD_c_checksumFlag]: 1 } })
  const bytes = Buffer.concat([initrd.subarray(0, at), empty, initrd.subarray(at)])
  return { parts: { ...next, initrd: { kind: 'bytes', bytes } }, packedBytes: bytes.length - at }
}

t.test('it boots with the microcode in front of its initrd', async t => {
  await checkHealthy(t, machine)
  t.ok(intel.bytes.length > 10e6, `Intel's has ${intel.bytes.length} bytes`)
  t.equal(intel.offset % 16, 0)
  t.equal(amd.bytes.toString('latin1', 0, 4), 'DMA\0', "AMD's begins with its magic number")
  t.notMatch(await said(machine, 'sudo dmesg'), /Initramfs unpacking failed/)
})

t.test('modules have their firmware, and it has its licence', async t => {
  const named = await said(machine, 'sudo modinfo -F firmware bnx2 bnx2x qed cxgb4 qla2xxx i915 ice r8169')
  t.match(named, 'bnx2/bnx2-mips-09')
  const lacking = `cd /lib/firmware && for name in ${named.replaceAll('\n', ' ')}; do test -s $name || echo $name; done`
  t.equal(await said(machine, lacking), '')
  t.match(await said(machine, 'cat /usr/share/licenses/intel-microcode/copyright'), /Intel Corporation/)
  const nonFree = `jq -r '.packages[] | select(.comment) | .name' /usr/share/orlop/sbom.spdx.json`
  t.match(await said(machine, nonFree), /firmware-bnx2\n.*intel-microcode/s)
})

t.test('KVM and i915 load only on request', async t => {
  t.match(await said(machine, 'cat /proc/cpuinfo'), / svm /)
  t.equal(await said(machine, `sudo udevadm settle; ${ON_REQUEST}`), '')
  // The restart below loads them.
  await said(
    machine,
    "sudo mkdir -p /etc/modules-load.d; printf 'kvm-amd\\ni915\\n' | sudo tee /etc/modules-load.d/mine.conf",
  )
})

t.test('it takes only updates of metal, and does not fetch the microcode again', async t => {
  const releases = await Releases.open(join(work, 'releases'))
  t.teardown(() => releases.close())
  const answers: Answered[] = []
  const served = await serveFolder(releases.folder, { onAnswer: answer => answers.push(answer) })
  t.teardown(() => served.close())
  const mirror = served.url.replace('127.0.0.1', '10.0.2.2')
  await said(
    machine,
    `sudo mkdir -p /etc/coreos; printf 'MIRROR=${mirror}\\nREBOOT_STRATEGY=off\\n' | sudo tee /etc/coreos/update.conf`,
  )
  const update = () => machine.ssh.exec('sudo update_engine_client -update', { timeoutMs: UPDATE_MS })

  await releases.offer('89.1.0')
  t.match(
    (await update()).stderr,
    'version 89.1.0 is of the variant default, and this machine takes only metal',
  )

  const { parts, packedBytes } = withOtherInitrd()
  await releases.offer('89.2.0', () => parts)
  const { stdout, stderr } = await update()
  t.match(stdout, 'UPDATED_NEED_REBOOT', stderr)
  const fetched = answers
    .filter(({ path }) => path.endsWith('/initrd'))
    .reduce((sum, { bytes }) => sum + bytes, 0)
  t.ok(
    fetched >= packedBytes && fetched < packedBytes + PIECE_BYTES,
    `${fetched} bytes fetched of an initrd of ${initrd.length}, of which ${packedBytes} are not microcode`,
  )

  await restart(machine)
  t.equal(
    await said(machine, '. /etc/os-release; echo $PRETTY_NAME').then(name => /metal \S+/.exec(name)?.[0]),
    'metal 89.2.0',
  )
  t.match(await said(machine, 'slotctl status'), /^slot b +good .*booted/m)
  t.equal(await said(machine, ON_REQUEST), 'i915 kvm kvm_amd', 'modules-load.d loads them')
})
