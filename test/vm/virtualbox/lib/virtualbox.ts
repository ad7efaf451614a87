// The real VirtualBox without its kernel driver, run by an ordinary user.

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import { shellQuote } from '../../../../build/vm/machine/arguments.ts'
import { type Marker, parseMarker, plainText } from '../../../../build/vm/machine/transcript.ts'

/** VirtualBox's programs see the test's folder here. */
export const HOME = '/root'
const LOOK_MS = 2000
/**
 * VirtualBox's emulation is some thirty times slower than QEMU's. So the guest's clock runs at this share of the real
 * one, and systemd's deadlines hold.
 */
const CLOCK_PERCENT = 8

/**
 * `ENTER` runs in new namespaces, and stays as their X server. The user is root there, as VirtualBox's hardening demands
 * of the owner of its files. The network has nothing but a loopback, so a guest's NAT leads nowhere.
 */
const ENTER = `root=$1
mount --bind "$2" "$root${HOME}"
for folder in tmp run dev var/lib/xkb; do mount -t tmpfs -o mode=755 tmpfs "$root/$folder"; done
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
for name in null zero random urandom; do
  touch "$root/dev/$name"
  mount --bind "/dev/$name" "$root/dev/$name"
done
mkdir "$root/dev/shm"
exec unshare --root="$root" --wd=${HOME} /bin/sh -ec 'ip link set lo up; exec Xvfb :1 -displayfd 1 -nolisten tcp 2>X.log'`

const NAMESPACES = ['mount', 'net', 'ipc', 'pid']
const ENVIRONMENT = [`HOME=${HOME}`, 'USER=root', 'PATH=/usr/bin:/usr/sbin', 'DISPLAY=:1', 'LANG=C.UTF-8']

export interface Output {
  stdout: string
  stderr: string
}

/** `VirtualBox` is a host with VirtualBox and no machine. All its processes end with the test. */
export class VirtualBox {
  /** The folder that is `HOME`, where commands are typed. */
  readonly folder: string
  readonly #started = new Map<string, Promise<Output>>()

  private constructor(folder: string) {
    this.folder = folder
  }

  static async open(t: Test, root: string): Promise<VirtualBox> {
    const folder = await mkdtemp(join(tmpdir(), 'orlop-virtualbox-'))
    const flags = ['--map-root-user', ...NAMESPACES.map(name => `--${name}`), '--kill-child']
    const holder = spawn(
      'setpriv',
      ['--pdeathsig', 'KILL', 'unshare', ...flags, 'sh', '-ec', ENTER, 'sh', root, folder],
      { stdio: ['ignore', 'pipe', 'inherit'], env: { PATH: `${process.env.PATH}:/usr/sbin` } },
    )
    const ended = once(holder, 'exit')
    t.teardown(async () => {
      holder.kill('SIGKILL')
      await ended
      await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    })
    const enter = [
      ...['nsenter', '--target', await firstProcessOf(holder), '--user', '--preserve-credentials'],
      ...[...NAMESPACES.map(name => `--${name}`), '--root', '--wd', '/usr/bin/env', '-i', ...ENVIRONMENT],
    ]
    await writeFile(join(folder, 'enter'), `#!/bin/sh\nexec ${enter.join(' ')} "$@"\n`, { mode: 0o755 })
    await mkdir(join(folder, '.ssh'), { mode: 0o700 })
    console.log(`# VirtualBox is at hand by ${join(folder, 'enter')} VBoxManage ...`)
    return new VirtualBox(folder)
  }

  /** `type` runs a line of shell that must succeed. */
  type(line: string): Promise<Output> {
    return promisify(execFile)(join(this.folder, 'enter'), ['sh', '-ec', line])
  }

  manage(...words: string[]): Promise<Output> {
    return this.type(['VBoxManage', ...words.map(shellQuote)].join(' '))
  }

  /** `settings` returns what VirtualBox says of a machine. */
  async settings(name: string): Promise<Record<string, string>> {
    const { stdout } = await this.manage('showvminfo', name, '--machinereadable')
    const pairs = stdout.matchAll(/^"?(.+?)"?="?(.*?)"?$/gm)
    return Object.fromEntries(Array.from(pairs, ([, key, value]) => [key, value]))
  }

  /**
   * `start` stands for `VBoxManage startvm`, which insists on the driver. With KVM's paravirtual clock the guest would see
   * the real time.
   */
  async start(name: string): Promise<void> {
    await this.manage('modifyvm', name, '--vm-execution-engine', 'recompiler', '--paravirt-provider', 'none')
    await this.manage('setextradata', name, 'VBoxInternal/TM/WarpDrivePercentage', `${CLOCK_PERCENT}`)
    const running = this.type(`VirtualBoxVM --startvm ${name} --driverless --no-startvm-errormsgbox`)
    this.#started.set(
      name,
      running.catch((error: Output) => error),
    )
  }

  /** `powerOff` cuts a machine's power, and waits until its process has ended. */
  async powerOff(name: string): Promise<void> {
    await this.manage('controlvm', name, 'poweroff')
    await this.#started.get(name)
  }

  /**
   * `untilMarker` follows the file of a machine's serial port, and returns the markers up to the first of this kind.
   *
   * @throws Error with the console, when the machine has ended, its boot has failed, or the time is over
   */
  async untilMarker(name: string, file: string, kind: Marker['kind'], timeoutMs: number): Promise<Marker[]> {
    const begun = performance.now()
    for (let told = 0; ;) {
      const end = await Promise.race([this.#started.get(name), sleep(LOOK_MS)])
      const text = plainText(await readFile(join(this.folder, file), 'utf8').catch(() => ''))
      const lines = text.split('\n').slice(0, -1)
      const markers = lines.flatMap(line => parseMarker(line.trim()) ?? [])
      const minutes = ((performance.now() - begun) / 60_000).toFixed(1)
      for (; told < markers.length; told++) console.log(`# ${minutes} min: ${JSON.stringify(markers[told])}`)
      if (markers.some(marker => marker.kind === kind)) return markers
      if (end !== undefined) {
        const errors = await this.type(`grep -i error 'VirtualBox VMs/${name}/Logs/VBox.log' || :`)
        throw new Error(`${name} has ended: ${end.stderr}${errors.stdout}${text}`)
      }
      if (markers.some(marker => marker.kind === 'failed'))
        throw new Error(`${name} failed to boot:\n${text}`)
      if (performance.now() - begun > timeoutMs)
        throw new Error(`${name}: no marker ${kind} in time:\n${text}`)
    }
  }
}

/** `firstProcessOf` waits until the X server names its display, and returns that server's process id. */
async function firstProcessOf({ pid, stdout }: ChildProcess): Promise<string> {
  for await (const _display of createInterface({ input: stdout! }))
    return (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).trim()
  throw new Error("VirtualBox's namespaces have ended: see the message above")
}
