// A new machine starts containerd for its first client.

import t from 'tap'
import { FILE_TIMEOUT_MS, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS } from './lib/shell.ts'

/** ctr alone waits for 10 s. */
const SLOW_START = String.raw`cd /run/systemd/system; mkdir containerd.service.d
  printf '[Service]\nExecStartPre=/bin/sleep 20\n' > containerd.service.d/slow.conf; systemctl daemon-reload`

t.setTimeout(FILE_TIMEOUT_MS)

t.test('ctr waits for a containerd that is slow to start', async t => {
  const { images } = await testImage({ quick: true })
  const machine = await startMachine(t, await openLaboratory(), { disk: { base: images.raw, format: 'raw' } })
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  t.equal(await asRoot(machine, `${SLOW_START}; systemctl is-active containerd`), 'inactive')
  // A new data disk brings an empty folder.
  t.match(await asRoot(machine, 'mkdir -p /var/lib/containerd; ctr version'), /Server:\s+Version:/)
  t.match(await asRoot(machine, 'ctr --connect-timeout 5s version'), /Server:\s+Version:/, 'once it runs')
})
