import type { Test } from 'tap'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { ensureKey } from '../../../build/vm/machine/host/ssh.ts'
import { MockCloud, WIRE_SERVER } from '../../lib/clouds/mock.ts'
import { SERVICES } from '../../lib/clouds/services.ts'
import { patience } from '../../lib/pace.ts'
import { machineFolder, startMachine } from './guest.ts'
import type { Laboratory } from './image.ts'

const BOOT_MS = patience(400_000)
const ADDRESSES = ['169.254.169.254', '169.254.42.42', WIRE_SERVER]
/** QEMU forwards only addresses of the guest's own network, and this is the smallest that has them all. */
const NETWORK = '168.0.0.0/7'
const SMBIOS: Record<string, string> = {
  sys_vendor: 'type=1,manufacturer',
  chassis_asset_tag: 'type=3,asset',
}

/** One machine of a cloud. It has no way out, and the mock is its only source of a key. */
export async function cloudHost(t: Test, laboratory: Laboratory, id: string, image: string) {
  const folder = await machineFolder(t)
  const { programs } = laboratory.host
  const key = await ensureKey(folder, programs)
  const mock = await new MockCloud(id, { name: 'web-1', keys: [key] }).listen(t)
  const relay = `'${laboratory.tools.path('usr/bin/busybox')}' nc 127.0.0.1 ${mock.port}`
  const forwards = ADDRESSES.map(address => `guestfwd=tcp:${address}:80-cmd:${relay}`)
  const network = [
    'user,id=net,restrict=on',
    `net=${NETWORK}`,
    'hostfwd=tcp:127.0.0.1:0-:22',
    ...forwards,
  ].join()
  const firmware = Object.entries(SERVICES[id]!.dmi).flatMap(([file, value]) => [
    '-smbios',
    `${SMBIOS[file]}=${value}`,
  ])
  const start = async (more: string[] = []): Promise<Machine> => {
    const command = (program: string, args: readonly string[]) => {
      if (!args.includes('-netdev')) return programs.command(program, args)
      const replaced = ['-netdev', '-fw_cfg']
      const kept = args.filter(
        (word, at) => !replaced.includes(word) && !replaced.includes(args[at - 1] ?? ''),
      )
      return programs.command(program, [...kept, '-netdev', network, ...firmware, ...more])
    }
    const host = { ...laboratory.host, programs: { ...programs, command } }
    const machine = await startMachine(
      t,
      { ...laboratory, host },
      { folder, disk: { base: image, format: 'raw' } },
    )
    await machine.waitBoot({ timeoutMs: BOOT_MS })
    return machine
  }
  return { folder, key, mock, start }
}
