import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { said } from './guest.ts'

export const JOURNAL = 'journalctl -b -o cat -t coreos-cloudinit'

/** `attach` returns QEMU's arguments for /dev/disk/by-id/virtio-NAME. A disk that the folder lacks is made blank. */
export async function attach(folder: string, names: readonly string[], sizeMiB: number): Promise<string[]> {
  const words: string[] = []
  for (const name of names) {
    const file = join(folder, `${name}.img`)
    await writeFile(file, '', { flag: 'a' })
    await truncate(file, sizeMiB * 1024 ** 2)
    words.push('-drive', `if=none,id=${name},format=raw,file=${file}`)
    words.push('-device', `virtio-blk-pci,drive=${name},serial=${name}`)
  }
  return words
}

/** Runs a script as root, and returns all that it prints, whatever its status. */
export function asRoot(machine: Machine, script: string): Promise<string> {
  return said(machine, `echo ${Buffer.from(script).toString('base64')} | base64 -d | sudo bash 2>&1 || true`)
}

/** Applies a configuration by hand, and returns what the program says. */
export function apply(machine: Machine, config: string, flag = '--from-file'): Promise<string> {
  return asRoot(machine, `cat > /run/config <<'END'\n${config}\nEND\ncoreos-cloudinit ${flag} /run/config`)
}

/** Switches a machine off, and shows its journal first if the test has failed. */
export async function finish(t: Test, machine: Machine): Promise<void> {
  if (!t.passing())
    t.comment(await asRoot(machine, 'journalctl -b -o short-monotonic | grep -v kernel: | tail -n 400'))
  await machine.powerdown()
}
