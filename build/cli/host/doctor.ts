import { constants, existsSync } from 'node:fs'
import { access, readdir, stat, statfs } from 'node:fs/promises'
import { createServer } from 'node:net'
import { dirname, join, resolve } from 'node:path'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { bytesOf, DOWNLOADS, parseBound } from '../../cache/evict.ts'
import { defaultCacheFolder } from '../../cache/host/cache.ts'
import { surveyCache } from '../../cache/host/prune.ts'
import { probeMirrors } from '../../deb/host/probe.ts'
import { DEFAULT_CONFIG } from '../../vm/cluster/config.ts'
import type { Cluster } from '../../vm/cluster/host/cluster.ts'
import { type Member, planMembers } from '../../vm/cluster/members.ts'
import { lastProbe } from '../../vm/machine/host/accelerator.ts'
import { deviceProblem } from '../../vm/machine/host/kvm-device.ts'
import { SWITCHED_OFF, settingProblem } from '../../vm/machine/kvm.ts'
import { type Check, checkLines, judgeDisk, judgeMemory, judgePort } from '../checks.ts'
import type { CliContext, Command } from '../command.ts'
import { CONFIG_FLAG, homeFolder, lookUp, machineCalled, openCluster } from './machines.ts'

/** The cache after a first build with `--quick`, an image, and the disk of a machine after its first containers. */
const CACHE_BYTES = 1.8e9
const IMAGE_BYTES = 0.3e9
const MACHINE_BYTES = 0.2e9

export const doctorCommand: Command = {
  name: 'doctor',
  summary: 'check whether this host can build and run machines, and say how to fix each problem',
  usage: '[--config FILE] [--json]',
  flags: { config: CONFIG_FLAG, json: { type: 'boolean', help: 'print the checks as a JSON array' } },
  operands: { min: 0, max: 0 },
  examples: [
    ['npm run orlop -- doctor', 'checks KVM, memory, disk, ports and mirrors; exits with 1 if a check fails'],
  ],
  async run(parsed, context) {
    const checks: Check[] = []
    const add = async (name: string, run: () => Promise<Check[]>) => {
      const found = await run().catch((error: unknown) => [failure(name, error)])
      context.signal.throwIfAborted()
      checks.push(...found)
      if (!parsed.set('json')) for (const line of found.flatMap(checkLines)) context.print(line)
    }
    let cluster: Cluster | undefined
    // The defaults stand in for a config that cannot be read.
    let stopped = planMembers(DEFAULT_CONFIG)
    await add('config', async () => {
      cluster = await openCluster(parsed, context)
      stopped = await stoppedMembers(cluster)
      await cluster.userData()
      parseBound(process.env.ORLOP_CACHE_MAX)
      return []
    })
    await add('kvm', async () => [await checkKvm()])
    await add('memory', async () => [
      judgeMemory(process.availableMemory(), stopped.length, cluster?.config.vmMemory),
    ])
    await add('disk', () => checkDisks(stopped.length, context))
    if (cluster !== undefined) await add('ports', () => checkPorts(stopped))
    await add('mirror', () => checkMirrors(context))
    if (parsed.set('json')) context.print(JSON.stringify(checks))
    return checks.some(({ status }) => status === 'failed') ? 1 : 0
  },
}

/** One check that cannot be made must not hide the others. */
function failure(name: string, error: unknown): Check {
  const found = error instanceof UserError ? error.message : describeFailure(error)
  if (found === undefined) throw error
  return {
    name,
    status: 'failed',
    found,
    cure: (error instanceof UserError && error.hint) || 'correct this and run doctor again',
  }
}

/** Only stopped machines still need memory and ports. */
async function stoppedMembers(cluster: Cluster): Promise<Member[]> {
  const members = cluster.members()
  const found = await Promise.all(members.map(({ name }) => lookUp(machineCalled(name).folder)))
  return members.filter((_, at) => !found[at]?.running)
}

async function checkKvm(): Promise<Check> {
  const name = 'kvm'
  const chosen = process.env.ORLOP_ACCEL
  if (settingProblem(chosen) !== undefined)
    return {
      name,
      status: 'warning',
      found: `ORLOP_ACCEL='${chosen}' is ignored`,
      cure: 'set it to kvm or tcg',
    }
  const device = chosen === 'tcg' ? SWITCHED_OFF : await deviceProblem()
  if (device !== undefined && chosen === 'kvm')
    return {
      name,
      status: 'failed',
      found: `ORLOP_ACCEL is kvm, but ${device.cause}`,
      cure: `unset it, or ${device.cure}`,
    }
  const result = device ?? (chosen === 'kvm' ? undefined : await lastProbe(defaultCacheFolder()))
  if (result === 'kvm') return { name, status: 'ok', found: 'KVM works' }
  if (result === undefined)
    return {
      name,
      status: 'ok',
      found: `/dev/kvm opens; ${chosen ? 'ORLOP_ACCEL is kvm' : 'the next start tests it with a guest'}`,
    }
  return {
    name,
    status: 'warning',
    found: `machines run about ten times slower: ${result.cause}`,
    cure: result.cure,
  }
}

/** Folders on one file system share its free space, so their needs add up. */
async function checkDisks(machines: number, { out }: CliContext): Promise<Check[]> {
  const cache = defaultCacheFolder()
  // Even a warm cache grows by an image's parts whenever a source changes.
  const growth = Math.max(IMAGE_BYTES, CACHE_BYTES - bytesOf(surveyCache(cache).entries))
  const places = [
    { variable: 'ORLOP_CACHE', folder: cache, bytes: growth },
    { variable: 'ORLOP_OUT', folder: out, bytes: IMAGE_BYTES },
    { variable: 'ORLOP_HOME', folder: homeFolder(), bytes: machines * MACHINE_BYTES },
  ]
  const checks: Check[] = []
  const usable = []
  for (const place of places) {
    let existing = resolve(place.folder)
    while (!existsSync(existing)) existing = dirname(existing)
    try {
      await access(`${existing}/`, constants.W_OK)
      usable.push({ ...place, existing, device: (await stat(existing)).dev })
    } catch (error) {
      const found = `${place.folder} cannot be written (${errorCode(error)})`
      checks.push({
        name: 'disk',
        status: 'failed',
        found,
        cure: `set ${place.variable} to a folder of your own`,
      })
    }
  }
  for (const shared of Map.groupBy(usable, ({ device }) => device).values()) {
    const { bavail, bsize } = await statfs(shared[0]!.existing)
    checks.push(judgeDisk(bavail * bsize, shared))
  }
  return checks
}

async function checkPorts(members: readonly Member[]): Promise<Check[]> {
  // SSH and the discovery service take any free port, for which 0 stands.
  const wanted = [
    { port: 0, machine: '' },
    ...members.flatMap(({ name, forwards }) => forwards.map(({ host }) => ({ port: host, machine: name }))),
  ]
  const failed: Check[] = []
  for (const { port, machine } of wanted) {
    const code = await tryListening(port)
    if (code !== undefined) failed.push(judgePort(port, machine, code))
  }
  const ports = wanted.slice(1).map(({ port }) => port)
  const found =
    ports.length === 0
      ? '127.0.0.1 has free ports; the config needs no fixed one'
      : `free on 127.0.0.1: ${ports.join(', ')}`
  return failed.length > 0 ? failed : [{ name: 'ports', status: 'ok', found }]
}

/** Returns the error code of listening at a port; undefined when it is free. */
function tryListening(port: number): Promise<string | undefined> {
  return new Promise(resolve => {
    const server = createServer(socket => socket.destroy())
    server.on('error', error => resolve(errorCode(error) ?? error.message))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(undefined)))
  })
}

async function checkMirrors({ root, signal }: CliContext): Promise<Check[]> {
  // A cache that cannot be read has no usable downloads; the disk check reports why.
  const downloads = await readdir(join(defaultCacheFolder(), DOWNLOADS)).catch(() => [])
  return (await probeMirrors(root, signal)).map(({ name, url, problem }): Check => {
    if (!problem) return { name: 'mirror', status: 'ok', found: `${name}: ${url}` }
    if (url === '')
      return { name: 'mirror', status: 'warning', found: problem, cure: 'correct or remove that setting' }
    const variable = `ORLOP_DEBIAN_${/snapshot/i.test(name) ? 'SNAPSHOT' : /security/i.test(name) ? 'SECURITY_MIRROR' : 'MIRROR'}`
    // A build may need nothing that the cache lacks, and seldom needs the snapshot service.
    const status = downloads.length > 0 || variable.endsWith('SNAPSHOT') ? 'warning' : 'failed'
    const cure = `check the network and http_proxy, or set ${variable} to another URL`
    return {
      name: 'mirror',
      status,
      found: `${name}: ${problem.includes(url) ? problem : `${url} ${problem}`}`,
      cure,
    }
  })
}
