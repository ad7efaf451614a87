import { readFile } from 'node:fs/promises'
import { setsOf } from '../../../update-engine/extensions/host/oem.ts'
import { ExtensionStore } from '../../../update-engine/extensions/host/store.ts'
import { encodeSets } from '../../../update-engine/extensions/sets.ts'
import type { MadeExtension } from '../../extensions/host/build.ts'
import type { OemFile } from '../../kits/host/oem.ts'
import type { DiskFormat } from './tailor.ts'

/** The extension with the guest agent of the hypervisor that a format is made for. */
export const AGENTS: Partial<Record<DiskFormat, string>> = { qcow2: 'qemu-agent', ova: 'vmware' }

/** The files of OEM from which a machine installs the extension at its first start. */
export async function agentFiles({
  extension,
  path,
}: Pick<MadeExtension, 'extension' | 'path'>): Promise<OemFile[]> {
  const store = new ExtensionStore('extensions')
  return [
    { path: store.pathOf(extension), bytes: await readFile(path), mode: 0o644 },
    { path: `${store.folder}/sets.json`, bytes: Buffer.from(encodeSets(setsOf([extension]))), mode: 0o644 },
  ]
}
