// What Docker needs to take part: its options, and a way through its firewall.

import { rm } from 'node:fs/promises'
import { isThere } from '#lib/host/files.ts'
import { DOCKER_ENV } from '#lib/mesh-files.ts'
import { outputOf, type Tool } from '../../kernel/host/tool.ts'
import { LINK } from '../../kernel/table.ts'
import { putFile, textIn } from '../../names/host/files.ts'
import { unitEnvironment } from '../../units/host/environment.ts'
import { configFileOf, dockerEnvironment } from '../docker-options.ts'
import type { Holding } from '../holding.ts'

const CHAIN = 'DOCKER-USER'
const RULE = [CHAIN, '-i', LINK, '-j', 'ACCEPT']

/** `writeDockerOptions` writes docker.env, and returns a warning for each option that it leaves out. */
export async function writeDockerOptions(
  { root, tool }: { root: string; tool: Tool },
  holding: Holding,
  link: { mtu: number; dns: string | undefined; firstDns?: string },
): Promise<string[]> {
  const { DOCKER_OPTS: flags = '' } = await unitEnvironment('docker.service', tool)
  const file = configFileOf(flags)
  const { text, warnings } = dockerEnvironment(holding, link, {
    flags,
    file,
    json: await textIn(root + file),
  })
  await putFile(root + DOCKER_ENV, text)
  return warnings
}

/** `removeDockerOptions` makes Docker start as it does without a mesh. */
export async function removeDockerOptions(root: string): Promise<void> {
  await rm(root + DOCKER_ENV, { force: true })
}

/** `hasDockerOptions` tells whether Docker's last start had a block. */
export function hasDockerOptions(root: string): Promise<boolean> {
  return isThere(root + DOCKER_ENV)
}

/** `restartDocker` does not wait, because Docker's start asks meshd for its block. */
export async function restartDocker(tool: Tool): Promise<void> {
  await outputOf(tool, 'systemctl', ['try-restart', '--no-block', 'docker.service'])
}

/** `admitTunnel` lets packets from the tunnel pass Docker's policy for forwarding. The mesh's own table filters them. */
export async function admitTunnel(tool: Tool): Promise<void> {
  if ((await tool('iptables', ['-w', '-C', ...RULE])).status === 0) return
  // This fails if Docker has made the chain already.
  await tool('iptables', ['-w', '-N', CHAIN])
  await outputOf(tool, 'iptables', ['-w', '-I', ...RULE])
}
