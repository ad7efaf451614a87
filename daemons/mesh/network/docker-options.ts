// The options that put Docker's networks into this machine's block.

import { fieldsIn } from '#lib/object.ts'
import { addressOf, spanOf } from '../core/address.ts'
import type { Holding } from './holding.ts'

export const DAEMON_JSON = '/etc/docker/daemon.json'
/** In a block of the mesh, the default bridge has the first /24, and each other network a /26. */
const BRIDGE_LENGTH = 24
const NETWORK_LENGTH = 26

/** The user's own settings of Docker. */
export interface DockerSettings {
  /** The value of `DOCKER_OPTS`. */
  readonly flags: string
  /** The path and the text of daemon.json. */
  readonly file: string
  readonly json: string
}

interface Option {
  /** Undefined if the option does not apply. */
  text: string | undefined
  /** The flags beside which it would make Docker fail, or override the user. */
  flags: string[]
  /** Likewise for daemon.json. */
  keys: string[]
  /** What happens without it. */
  loss: string
}

/** `configFileOf` returns the daemon.json that Docker reads with these flags. */
export function configFileOf(flags: string): string {
  return /(?:^|\s)["']?--config-file[=\s]+["']?(\/[^\s"']*)/.exec(flags)?.[1] ?? DAEMON_JSON
}

/** `bridgeAddress` returns the address of the default bridge, with its prefix length. */
export function bridgeAddress(block: string, length = Number(block.split('/')[1])): string {
  return `${addressOf(spanOf(block).first + 1)}/${length}`
}

/**
 * `dockerEnvironment` returns the text of docker.env, and a warning for each option that it leaves to the user.
 *
 * @param dns the address of the name server; undefined without a secret
 * @param firstDns that of a server which is asked before it
 */
export function dockerEnvironment(
  { block, flannelPort }: Holding,
  { mtu, dns, firstDns }: { mtu: number; dns: string | undefined; firstDns?: string },
  user: DockerSettings,
): { text: string; warnings: string[] } {
  const isFlannel = flannelPort !== null
  const options: Option[] = [
    {
      text: `--bip=${isFlannel ? bridgeAddress(block) : bridgeAddress(block, BRIDGE_LENGTH)}`,
      flags: ['--bip', '--bridge', '-b', '--fixed-cidr'],
      keys: ['bip', 'bridge', 'fixed-cidr'],
      loss: `other machines reach the default bridge only if it is within ${block}`,
    },
    { text: `--mtu=${mtu}`, flags: ['--mtu'], keys: ['mtu'], loss: `the tunnels carry ${mtu} bytes` },
    {
      text: dns && `${firstDns ? `--dns=${firstDns} ` : ''}--dns=${dns}`,
      flags: ['--dns'],
      keys: ['dns'],
      loss: `only ${dns} knows the cluster's names`,
    },
    {
      text: isFlannel ? undefined : `--default-address-pool base=${block},size=${NETWORK_LENGTH}`,
      flags: ['--default-address-pool'],
      keys: ['default-address-pools'],
      loss: `other machines reach only networks in ${block}`,
    },
    {
      text: isFlannel ? undefined : `--default-network-opt bridge=com.docker.network.driver.mtu=${mtu}`,
      flags: ['--default-network-opt'],
      keys: ['default-network-opts'],
      loss: `the tunnels carry ${mtu} bytes`,
    },
  ]
  const userFlags = new Set(user.flags.split(/[\s"']+/).map(word => /^(-b|[^=]*)/.exec(word)![0]))
  const userKeys = fieldsIn(user.json)
  const words: string[] = []
  const warnings: string[] = []
  for (const { text, flags, keys, loss } of options) {
    if (text === undefined) continue
    const flag = flags.find(flag => userFlags.has(flag))
    const key = keys.find(key => Object.hasOwn(userKeys, key))
    const cause = flag === undefined ? key && `${user.file} has "${key}"` : `DOCKER_OPTS has ${flag}`
    if (cause === undefined) words.push(text)
    else warnings.push(`${cause}, so Docker does not get ${flags[0]}: ${loss}`)
  }
  return { text: `MESH_OPTS="${words.join(' ')}"\n`, warnings }
}
