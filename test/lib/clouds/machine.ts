// A folder that looks like a cloud's machine. A process that imports this file can connect only to 127.0.0.1, so that no
// bug makes a test ask the metadata service of its own host.

import { mkdir, writeFile } from 'node:fs/promises'
import { Socket, type TcpSocketConnectOpts } from 'node:net'
import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import { type CloudBootOptions, withCloud } from '../../../daemons/cloudinit/source/host/cloudboot.ts'
import { findConfig, type SearchOptions } from '../../../daemons/cloudinit/source/host/sources.ts'
import { MockCloud, someKey } from './mock.ts'
import { MACS, SERVICES } from './services.ts'

export const KEYS = [someKey('ann'), someKey('bob')]
export const USER_DATA = '#cloud-config\n# grüße\n'
export const TIMING = { backoffMs: 1, backoffMaxMs: 1, triesMax: 4 }

let sourcePort: number | undefined
const connect = Socket.prototype.connect
Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
  const [options] = args.flat() as [TcpSocketConnectOpts]
  if (options.host !== '127.0.0.1') throw new Error(`a test must not connect to ${options.host}`)
  // Only root could bind the port, so the mock is told of it instead.
  sourcePort = options.localPort
  options.localPort = undefined
  return Reflect.apply(connect, this, args)
}

/** Makes a machine of a cloud, and its service. `boot` searches as the network stage does. */
export async function cloudMachine(t: Test, id: string) {
  const root = t.testdir()
  const mock = await new MockCloud(id, { name: 'web-1', keys: KEYS, userData: USER_DATA }).listen(t)
  mock.sourcePort = () => sourcePort
  const put = async (files: Record<string, string>, folder = '') => {
    for (const [path, content] of Object.entries(files)) {
      await mkdir(dirname(join(root, folder, path)), { recursive: true })
      await writeFile(join(root, folder, path), content)
    }
  }
  await put({ ...SERVICES[id]!.dmi, product_uuid: 'one' }, '/sys/class/dmi/id')
  await put({ address: MACS[0], device: '' }, '/sys/class/net/ens3')
  await put({ '/proc/cpuinfo': 'flags : hypervisor\n' })
  const run = async () => ({ status: 0, stdout: '', stderr: '' })
  const options = { root, run, reach: mock.reach, timing: TIMING, log: () => undefined, workspace: '/w' }
  const boot = async (more: Partial<SearchOptions & CloudBootOptions> = {}) => {
    const all = { ...options, network: true, defersCloud: true, ...more }
    const search = await withCloud(await findConfig(all), all)
    const { userData, metadata, networkFiles = [] } = search.main ?? {}
    const got = {
      name: metadata?.hostname,
      keys: search.cloud?.keys,
      userData: userData && Buffer.from(userData).toString(),
      addresses: metadata?.substitutes,
      network: networkFiles.map(({ content }) =>
        content.match(/^(MACAddress|MTUBytes|DHCP|Address|Gateway|DNS|Unmanaged)=.*/gm)?.join(' '),
      ),
    }
    return {
      ...search,
      got,
      lines: [...search.failures, ...(search.warnings ?? []).map(line => `warning: ${line}`)],
    }
  }
  return { root, mock, put, options, boot }
}
