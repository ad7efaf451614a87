// meshd or meshctl on a mock machine: `inside.ts FOLDER NUMBER LOOPBACK PROGRAM ARGUMENT…`. Machine N has its files
// below FOLDER/N. Its address is 192.0.2.N, for which its sockets use LOOPBACK.N.
//
// Files steer it: while `hold` exists, wg and nft hang, and while `full` exists, its disk is full.
//
// In a network namespace, ORLOP_MESH_PROGRAMS names the folder of the real `ip` and `nft`, and the addresses are true.

import assert from 'node:assert'
import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { connect, type LookupFunction } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { isAbsent } from '#lib/host/files.ts'
import { POLL_PORT } from '../../../daemons/mesh/core/types.ts'
import { SYSTEM_WIRES, type Wires } from '../../../daemons/mesh/host/wires.ts'
import { systemTool, type Tool } from '../../../daemons/mesh/kernel/host/tool.ts'
import { type Held, MockKernel, publicKeyOf } from '../../lib/mesh-kernel.ts'

const NET = '192.0.2'
const [folder = '', number = '', loopback = '', program, ...args] = process.argv.slice(2)
const root = join(folder, number)
const kernel = new MockKernel(`${NET}.${number}`)
kernel.held = heldAt(number) ?? kernel.held
const programs = process.env.ORLOP_MESH_PROGRAMS || undefined
if (programs !== undefined) await kernel.tool('ip', ['-batch', '-'], 'link add mesh0 type wireguard')

function heldAt(number: string): Held | undefined {
  try {
    return JSON.parse(readFileSync(join(folder, number, 'kernel.json'), 'utf8'))
  } catch (error) {
    // A test may delete it at any moment, for a reboot.
    if (isAbsent(error)) return undefined
    throw error
  }
}

/** Whether both ends have each other's key. */
function hasTunnel(address: string): boolean {
  const other = heldAt(address.split('.')[3]!)
  const knows = (one: Held, two: Held) => publicKeyOf(two.link?.privateKey ?? '') in one.peers
  return other !== undefined && knows(kernel.held, other) && knows(other, kernel.held)
}

const tool: Tool = async (program, args, input) => {
  if (!['ip', 'wg', 'nft'].includes(program)) {
    appendFileSync(join(root, 'commands'), `${[program, ...args].join(' ')}\n`)
    const shown = join(root, `${args.at(-1)}.shown`)
    return { status: 0, stdout: existsSync(shown) ? readFileSync(shown) : Buffer.alloc(0), stderr: '' }
  }
  if (programs !== undefined && program !== 'wg')
    return await systemTool(join(programs, program), args, input)
  while (input !== undefined && existsSync(join(root, 'hold'))) {
    writeFileSync(join(root, 'holding'), '')
    await pause(10)
  }
  for (const peer of Object.values(kernel.held.peers))
    if (peer.allowed.some(network => network.startsWith(NET) && hasTunnel(network.slice(0, -3))))
      peer.handshake ||= Date.now()
  if (existsSync(join(root, 'strangers')))
    kernel.held.sets.strangers = [readFileSync(join(root, 'strangers'), 'utf8')]
  const ended = await kernel.tool(program, args, input)
  for (const command of kernel.changes.splice(0)) {
    appendFileSync(join(root, 'commands'), `${command}\n`)
    writeFileSync(join(root, 'kernel.new'), JSON.stringify(kernel.held))
    renameSync(join(root, 'kernel.new'), join(root, 'kernel.json'))
  }
  return ended
}

const mockWires: Wires = {
  listenAt: port => ({ host: `${loopback}.${number}`, port }),
  machineAt: address => address.replace(loopback, NET),
  connect(host, port) {
    assert(host.startsWith(`${NET}.`), `${host} is not a mock machine`)
    // A poll connects only when there is a tunnel, as if its first packet were sent again and again.
    const lookup: LookupFunction = async (_name, _options, found) => {
      while (port === POLL_PORT && !(kernel.carries(host) && hasTunnel(host))) {
        await pause(50)
        if (socket.destroyed) return
      }
      setImmediate(found, null, host.replace(NET, loopback), 4)
    }
    const socket = connect({ host: 'mock', port, family: 4, lookup, localAddress: `${loopback}.${number}` })
    return socket
  },
}

async function mockDisk(): Promise<void> {
  await using sample = await open(import.meta.filename)
  const handles: FileHandle = Object.getPrototypeOf(sample)
  const { writeFile } = handles
  handles.writeFile = async function (this: FileHandle, ...all) {
    if (existsSync(join(root, 'full'))) throw Object.assign(new Error('no space'), { code: 'ENOSPC' })
    await writeFile.apply(this, all)
  }
}

await mockDisk()
const { main } = await (program === 'meshd'
  ? import('../../../daemons/mesh/main.ts')
  : import('../../../daemons/mesh/host/meshctl.ts'))
const env = { PATH: join(root, 'bin'), NOTIFY_SOCKET: 'mock' }
const log = (line: string): void => void process.stderr.write(`${line}\n`)
const wires = programs === undefined ? mockWires : SYSTEM_WIRES
process.exit(await main(args, { root, tool, wires, env, log, hostName: `core-${number}`, dnsPort: 0 }))
