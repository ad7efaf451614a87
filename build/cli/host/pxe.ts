import { once } from 'node:events'
import { isIPv4 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { archSuffix, archWords } from '#lib/architecture.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { readAddress } from '../../../update-engine/server/options.ts'
import { Cache } from '../../cache/host/cache.ts'
import { buildBootKits, variantOf } from '../../formats/host/outputs.ts'
import { dnsmasqConfig } from '../../pxe/dnsmasq.ts'
import { Installed } from '../../pxe/host/installed.ts'
import { type Machines, NO_FILE, readMachines } from '../../pxe/host/read.ts'
import { openSecret } from '../../pxe/host/secret.ts'
import { type BootOptions, startBootServer } from '../../pxe/host/server.ts'
import { type Arguments, asUsage, type CliContext, type Command, UsageError } from '../command.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { VARIANT_FLAG } from './build.ts'
import { homeFolder } from './machines.ts'

const VERSION = /^\d+\.\d+\.\d+[0-9A-Za-z.+-]*$/
const HOST_NAME = /^[a-z0-9][a-z0-9.-]*$/i
const KERNEL = '.vmlinuz'
const DNSMASQ_HINT = 'use one that machines can reach: --listen 10.0.0.2:8080 --dnsmasq'

export const pxeCommand: Command = {
  name: 'pxe',
  summary: 'run an iPXE boot server for machines that boot from the network',
  usage:
    '--listen ADDRESS:PORT [--machines FILE] [--secret-file FILE] [--arch NAME] [--variant NAME] [--image VERSION] [--allow-host NAME]... [--dnsmasq]',
  flags: {
    listen: {
      type: 'string',
      value: 'ADDRESS:PORT',
      help: 'address to listen on',
      default: '127.0.0.1:8080',
    },
    machines: {
      type: 'string',
      value: 'FILE',
      help: 'how each machine boots and is configured (default: all run from memory)',
    },
    'secret-file': {
      type: 'string',
      value: 'FILE',
      help: 'holds what replaces <secret> in user-data; made if absent (default: ~/.local/state/orlop/pxe/secret)',
    },
    arch: ARCH_FLAG,
    variant: {
      ...VARIANT_FLAG,
      help: 'serve image/variants/NAME.json, or `default` for the full image (default: metal)',
    },
    image: {
      type: 'string',
      value: 'VERSION',
      help: 'serve a version built with --format pxe (default: build the current one)',
    },
    'allow-host': {
      type: 'string',
      value: 'NAME',
      multiple: true,
      help: 'host name to accept besides IP addresses; repeatable (default: none on loopback, else any)',
    },
    dnsmasq: {
      type: 'boolean',
      help: 'print a dnsmasq configuration that sends machines to this server, and exit',
    },
  },
  operands: { min: 0, max: 0 },
  examples: [
    ['npm run orlop -- pxe --listen 10.0.0.2:8080 --machines machines.yml', 'serves until it is interrupted'],
    [
      'npm run orlop -- pxe --listen 10.0.0.2:8080 --dnsmasq > /etc/dnsmasq.d/orlop.conf',
      'configures dnsmasq, which provides proxy DHCP and TFTP',
    ],
  ],
  async run(parsed, context) {
    const { host, port } = asUsage('pxe', () => readAddress(parsed.text('listen')!))
    checkFlags(parsed)
    if (parsed.set('dnsmasq')) printDnsmasq(parsed, { host, port }, context)
    else await serve(parsed, { host, port }, context)
    return 0
  },
}

function log(line: string): void {
  process.stderr.write(`${line}\n`)
}

/** Refuses a wrong command line before any file is read or built. */
function checkFlags(parsed: Arguments): void {
  const version = parsed.text('image')
  if (version !== undefined && !VERSION.test(version))
    throw new UsageError(`pxe: --image must be a version such as 0.1.0, not '${version}'`)
  for (const flag of ['machines', 'secret-file'])
    if (parsed.text(flag) === '') throw new UsageError(`pxe: --${flag} needs the name of a file`)
  const name = parsed.all('allow-host').find(one => !HOST_NAME.test(one))
  if (name !== undefined)
    throw new UsageError(`pxe: --allow-host must be a host name without a port, not '${name}'`)
}

function printDnsmasq(
  parsed: Arguments,
  { host, port }: { host: string; port: number },
  context: CliContext,
): void {
  if (port === 0) throw new UsageError('pxe: --dnsmasq needs a fixed port', DNSMASQ_HINT)
  context.print(dnsmasqConfig(interfaceOf(host), port, archOption(parsed)))
  for (const flag of ['machines', 'secret-file', 'variant', 'image', 'allow-host'])
    if (parsed.all(flag).length > 0)
      log(`warning: --${flag} is ignored with --dnsmasq, which starts no server`)
}

async function serve(
  parsed: Arguments,
  address: { host: string; port: number },
  context: CliContext,
): Promise<void> {
  const path = parsed.text('machines')
  const machines = path === undefined ? NO_FILE : await readMachines(path, log)
  const secret = await secretFor(machines, parsed)
  const files = await filesOf(parsed, context)
  const kernel = files.find(file => file.endsWith(KERNEL))!
  const installed = await Installed.open(join(homeFolder(), 'pxe', 'installed'))
  const image = kernel.slice(kernel.lastIndexOf('/') + 1, -KERNEL.length)
  const names = parsed.all('allow-host')
  const server = await startBootServer({
    ...address,
    names,
    image,
    arch: archOption(parsed),
    files,
    machines,
    installed,
    secret,
    log,
  }).catch((error: unknown) => {
    const code = errorCode(error)
    if (code === undefined) throw error
    throw new UserError(
      `cannot listen on ${parsed.text('listen')} (${code})`,
      'choose another address with --listen',
    )
  })
  if (path === undefined) log('no --machines: every machine starts without a configuration')
  log(
    `${image} is served at ${server.url}/boot.ipxe; --dnsmasq prints the configuration that sends machines there`,
  )
  if (!context.signal.aborted) await once(context.signal, 'abort')
  await server.close()
}

async function secretFor({ needsSecret }: Machines, parsed: Arguments): Promise<BootOptions['secret']> {
  const named = parsed.text('secret-file')
  if (!needsSecret) {
    if (named !== undefined)
      log('warning: --secret-file is ignored: no user-data has <secret> in coreos.mesh')
    return undefined
  }
  const path = named ?? join(homeFolder(), 'pxe', 'secret')
  const secret = await openSecret(path)
  log(
    `the cluster's secret is in ${path}; this server has no password, so whoever fetches user-data from it can join the cluster`,
  )
  return secret
}

/** Returns the files to serve: those of the `--image` version, which must exist, or else a build of this checkout. */
async function filesOf(parsed: Arguments, context: CliContext): Promise<string[]> {
  const { root, out, progress, signal } = context
  const [version, variant] = [parsed.text('image'), parsed.text('variant')]
  const arch = archOption(parsed)
  if (version === undefined) {
    const built = await buildBootKits(['pxe'], {
      root,
      out,
      cache: await Cache.open(),
      progress,
      signal,
      arch,
      variant,
    })
    return built.kits.pxe!
  }
  const named = variantOf({ root, variant })
  if (named !== variant)
    log(`warning: --variant ${variant} is ignored: --image serves the files as they were built`)
  const name = named === undefined ? `orlop-${version}` : `orlop-${named}-${version}`
  const files = [KERNEL, '.initrd', '.install.zst', '.install.json'].map(end =>
    join(out, `${name}${archSuffix(arch)}${end}`),
  )
  const there = await Promise.all(files.map(isThere))
  const missing = files.find((_, index) => index < 2 && !there[index])
  if (missing === undefined) return files.filter((_, index) => there[index])
  const flags = `--version ${version}${archWords(arch)}${variant === undefined ? '' : ` --variant ${variant}`}`
  throw new UserError(`${missing} does not exist`, `build it: orlop build --format pxe ${flags}`)
}

/** Finds the network interface of this host that has the given address. */
function interfaceOf(host: string): { name: string; address: string; netmask: string } {
  if (host.startsWith('127.'))
    throw new UsageError('pxe: other machines cannot reach a loopback address', DNSMASQ_HINT)
  if (!isIPv4(host) || host === '0.0.0.0')
    throw new UsageError(`pxe: --dnsmasq needs an IPv4 address of this host, not ${host}`, DNSMASQ_HINT)
  for (const [name, addresses] of Object.entries(networkInterfaces()))
    for (const { address, netmask, family } of addresses ?? [])
      if (family === 'IPv4' && address === host) return { name, address, netmask }
  throw new UserError(`no network interface of this host has the address ${host}`, DNSMASQ_HINT)
}
