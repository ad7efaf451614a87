import { randomBytes } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { isUnicast } from '../core/address.ts'
import type { Boot, Handshakes } from '../core/effects.ts'
import { defaultSource, localAddresses, tunnelMtu } from '../kernel/cards.ts'
import { readCards, readDevice, readRoutes } from '../kernel/host/kernel.ts'
import { ownKey } from '../kernel/host/key.ts'
import type { Tool } from '../kernel/host/tool.ts'
import { LINK } from '../kernel/table.ts'
import { KEY_FILE, readSettings, StateFile } from './files.ts'
import type { World } from './world.ts'

/** What the daemon learns about its machine, once. */
export interface Facts {
  boot: Boot
  file: StateFile
  mtu: number
  /** The addresses of the cards. */
  local: readonly string[]
}

/** `readFacts` reads the files and the kernel, and makes the key at the first start. @throws UserError */
export async function readFacts({ root, tool, hostName, log }: World): Promise<Facts> {
  const settings = await readSettings(root)
  const [cards, routes] = await Promise.all([readCards(tool), readRoutes(tool)])
  const source = defaultSource(cards, routes)
  const addresses =
    settings.addresses.length > 0
      ? settings.addresses
      : source !== undefined && isUnicast(source)
        ? [source]
        : []
  if (addresses.length === 0)
    throw new UserError(
      'this machine has no default route that gives its address',
      'set coreos.mesh.addresses',
    )
  const file = new StateFile(root)
  const key = await ownKey(root + KEY_FILE, tool)
  const saved = await file.open(log)
  const boot: Boot = {
    settings: await file.guarded(settings),
    addresses,
    key,
    saved,
    name: hostName,
    machine: (await readIfThere(`${root}/etc/machine-id`))?.toString().trim() ?? '',
    handshakes: cards.some(({ name }) => name === LINK) ? await readHandshakes(tool) : new Map(),
    report: {},
    random: () => randomBytes(32).toString('hex'),
  }
  return {
    boot,
    file,
    mtu: settings.mtu ?? tunnelMtu(cards, routes, addresses),
    local: localAddresses(cards),
  }
}

/** `readHandshakes` returns the time of each peer's last handshake. */
export async function readHandshakes(tool: Tool): Promise<Handshakes> {
  return new Map((await readDevice(tool)).tunnels.map(({ key, handshakeAt }) => [key, handshakeAt]))
}
