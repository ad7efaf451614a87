import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Arch } from '#lib/architecture.ts'
import { comma, cpuModel, isPc } from '../../../../build/vm/machine/arguments.ts'
import { type Accelerator, chooseAcceleration } from '../../../../build/vm/machine/host/accelerator.ts'
import { longSliceArguments } from '../../../../build/vm/machine/slices.ts'
import type { Laboratory } from '../../lib/image.ts'
import type { Link } from './addresses.ts'
import { installDebian, kernelWords, SETUP_FILE } from './debian.ts'
import { DISK_BYTES, systemDisks, writeDataDisk } from './disks.ts'
import { CARD_SLOT, type Order, SECOND_CARD_SLOT, SUDO_PASSWORD, setupScript } from './order.ts'
import { Qemu } from './qemu.ts'
import type { Router } from './router.ts'
import { LOOPBACK, type ServerPort, type Uplink } from './uplink.ts'

const MEMORY_MIB = 1536
const LOGIN_MS_MAX = 600_000
const GREETING_MS_MAX = 5000
const RETRY_MS = 500

/** `Hall` is what the servers of a site share. */
export interface Hall {
  laboratory: Laboratory
  folder: string
  router: Router
  uplink: Uplink
}

/** `Server` is a rented machine. Its QEMU survives reboots and kexec. */
export class Server {
  readonly name: string
  readonly link: Link
  readonly address: string
  /** `root@ADDRESS` or `admin@ADDRESS` */
  readonly dest: string
  readonly sudoPassword = SUDO_PASSWORD
  /** The raw file of the data disk, which exists if it was ordered. */
  readonly dataDisk: string
  readonly consoleFile: string
  readonly #hall: Hall
  readonly #order: Order
  readonly #folder: string
  #words: string[] = []
  /** The words that attach the disk of the rescue system, while that mode lasts. */
  #rescue: string[] = []
  #qemu: Qemu | undefined

  private constructor(hall: Hall, name: string, link: Link, order: Order) {
    this.name = name
    this.link = link
    this.address = link.address
    this.dest = `${order.login === 'sudo' ? 'admin' : 'root'}@${link.address}`
    this.#hall = hall
    this.#order = order
    this.#folder = join(hall.folder, name)
    this.dataDisk = join(this.#folder, 'data.raw')
    this.consoleFile = join(this.#folder, 'console.log')
  }

  /** `install` prepares a server, and leaves its power off. */
  static async install(hall: Hall, name: string, link: Link, order: Order): Promise<Server> {
    if ((order.root ?? 'plain') !== 'plain' && order.firmware === 'uefi')
      throw new Error(`${name}: the root ${order.root} needs BIOS`)
    const server = new Server(hall, name, link, order)
    const { arch, host } = hall.laboratory
    const { accelerator } = await chooseAcceleration(host.programs, host.cacheFolder, undefined, arch)
    await mkdir(server.#folder)
    await writeFile(server.consoleFile, '')
    await hall.router.addServer(join(server.#folder, 'net.sock'), link)
    if (order.secondCard) await hall.router.addSecondCard(join(server.#folder, 'second.sock'), link)
    if (order.rescue) {
      const [base] = await systemDisks(hall.laboratory, 'plain', 'bookworm')
      await server.#overlay('rescue', base, DISK_BYTES)
      server.#rescue = server.#attach('rescue', 'qcow2', ',bootindex=0')
    }
    server.#words = [
      ...boardArguments({ arch, accelerator }, name, link, order),
      ...(await server.#prepareDisks()),
      ...(await server.#prepareFirmware()),
      ...(order.hostKernel ? await hostKernelArguments(hall.laboratory, order) : []),
    ]
    return server
  }

  /** `hostPort` returns the port of the host's loopback that leads to this server's. */
  hostPort(port: ServerPort): number {
    return this.#hall.uplink.hostPort(this.address, port)
  }

  async powerOn(): Promise<void> {
    if (this.#qemu?.isRunning) return
    this.#qemu = new Qemu(this.#hall.laboratory, this.#folder, [...this.#rescue, ...this.#words])
    await once(this.#qemu.child, 'spawn')
  }

  /** `powerOff` cuts the power without warning. */
  async powerOff(): Promise<void> {
    await this.#qemu?.kill()
  }

  /** `endRescue` does what the button in a provider's panel does: it takes the rescue disk away, and restarts the server. */
  async endRescue(): Promise<void> {
    await this.powerOff()
    this.#rescue = []
    await this.powerOn()
  }

  /** `untilLogin` waits until an SSH server greets at the server's address, whichever system runs. */
  async untilLogin(): Promise<void> {
    const deadline = Date.now() + LOGIN_MS_MAX
    while (!(await greets(this.hostPort(22)))) {
      if (!this.#qemu?.isRunning) throw new Error(`${this.name} is off: see ${this.consoleFile}`)
      if (Date.now() > deadline) throw new Error(`${this.name} does not answer SSH: see ${this.consoleFile}`)
      await sleep(RETRY_MS)
    }
  }

  async #prepareDisks(): Promise<string[]> {
    const { laboratory } = this.#hall
    const { disc, root = 'plain', suite, firmware, dataDisk, diskGib } = this.#order
    const size = diskGib === undefined ? DISK_BYTES : diskGib * 2 ** 30
    const bases = disc === undefined ? await systemDisks(laboratory, root, suite) : [undefined]
    const words: string[] = []
    for (const [index, base] of bases.entries()) {
      await this.#overlay(`disk${index}`, base, size)
      // OVMF rewrites BootOrder at each boot if a device has a boot index. A real server's firmware obeys it.
      const hasIndex = firmware !== 'uefi' || disc !== undefined
      words.push(...this.#attach(`disk${index}`, 'qcow2', hasIndex ? `,bootindex=${1 + index}` : ''))
    }
    if (dataDisk) {
      await writeDataDisk(laboratory.tools, this.dataDisk)
      words.push(...this.#attach('data', 'raw'))
    }
    if (disc !== undefined) {
      words.push('-drive', `if=none,id=disc,file=${comma(resolve(disc))},format=raw,media=cdrom,readonly=on`)
      words.push('-device', 'ide-cd,drive=disc,bootindex=2')
    }
    return words
  }

  async #overlay(id: string, base: string | undefined, bytes: number): Promise<void> {
    const backing = base === undefined ? [] : ['-F', 'raw', '-b', base]
    const path = join(this.#folder, `${id}.qcow2`)
    await this.#hall.laboratory.tools.run('qemu-img', ['create', '-f', 'qcow2', ...backing, path, `${bytes}`])
  }

  #attach(id: string, format: string, more = ''): string[] {
    return [
      ...['-drive', `if=none,id=${id},file=${id}.${format},format=${format},cache=unsafe,discard=unmap`],
      ...['-device', `virtio-blk-pci,drive=${id},serial=${this.name}-${id}${more}`],
    ]
  }

  async #prepareFirmware(): Promise<string[]> {
    const { arch, tools, host } = this.#hall.laboratory
    const hostKey = join(this.#folder, 'host-key')
    await tools.run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', this.name, '-f', hostKey])
    const script = setupScript(this.#order, this.name, this.link, await readFile(hostKey, 'utf8'), arch)
    await writeFile(join(this.#folder, 'setup.sh'), script)
    const setup = ['-fw_cfg', `name=${SETUP_FILE},file=setup.sh`]
    if (this.#order.firmware !== 'uefi') return setup
    await writeFile(join(this.#folder, 'variables.fd'), await readFile(host.programs.ovmf.variables))
    return [
      ...setup,
      ...['-drive', `if=pflash,unit=0,format=raw,readonly=on,file=${comma(host.programs.ovmf.code)}`],
      ...['-drive', 'if=pflash,unit=1,format=raw,file=variables.fd'],
    ]
  }
}

async function hostKernelArguments(laboratory: Laboratory, { suite = 'trixie' }: Order): Promise<string[]> {
  const debian = await installDebian(laboratory, suite)
  const [kernel, initrd] = [join(debian, 'vmlinuz'), join(debian, 'initrd.img')]
  // A hoster's own GRUB names the image too, so nothing in the server shows how it was started.
  const words = `BOOT_IMAGE=/vmlinuz ${kernelWords(laboratory.arch, suite)}`
  return ['-kernel', kernel, '-initrd', initrd, '-append', words]
}

function boardArguments(
  { arch, accelerator }: { arch: Arch; accelerator: Accelerator },
  name: string,
  link: Link,
  order: Order,
): string[] {
  // An emulated guest takes seconds to probe controllers that have nothing attached.
  const pc = `q35,sata=${order.disc === undefined ? 'off' : 'on'},smbus=off,i8042=off,vmport=off`
  // biome-ignore format: a flag and its value belong on one line
  return [
    '-name', name, '-uuid', randomUUID(), '-machine', isPc(arch) ? pc : 'virt,gic-version=3', '-cpu', cpuModel(accelerator, arch),
    ...(accelerator === 'kvm' ? ['-accel', 'kvm'] : ['-accel', 'tcg,thread=multi,tb-size=512', ...longSliceArguments()]),
    '-smp', `${order.cpus ?? 1}`, '-m', `${order.memoryMib ?? MEMORY_MIB}`,
    '-netdev', 'stream,id=net,server=off,addr.type=unix,addr.path=net.sock',
    '-device', `virtio-net-pci,netdev=net,mac=${link.mac},addr=${CARD_SLOT},romfile=`,
    ...(order.secondCard ? [
      '-netdev', 'stream,id=second,server=off,addr.type=unix,addr.path=second.sock',
      '-device', `virtio-net-pci,netdev=second,mac=${link.second.mac},addr=${SECOND_CARD_SLOT},romfile=`,
    ] : []),
    '-device', 'virtio-rng-pci',
    '-chardev', 'socket,id=console,path=console.sock,server=on,wait=off,logfile=console.log,logappend=on',
    '-serial', 'chardev:console',
  ]
}

function greets(hostPort: number): Promise<boolean> {
  const socket = connect(hostPort, LOOPBACK)
  return new Promise<boolean>(answer => {
    socket.setTimeout(GREETING_MS_MAX, () => answer(false))
    socket.on('data', bytes => answer(bytes.toString().startsWith('SSH-')))
    for (const event of ['error', 'close']) socket.on(event, () => answer(false))
  }).finally(() => socket.destroy())
}
