// Says why a host cannot run the pinned Node, and what to do instead. For launch.mjs: see there for the syntax.

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'

/** glibc's loader by Node's name of each architecture. This file cannot import the table in daemons/lib. */
export const LOADERS = { x64: '/lib64/ld-linux-x86-64.so.2', arm64: '/lib/ld-linux-aarch64.so.1' }
const ELSEWHERE = 'use such a Linux, as on a server or a cloud machine'
const CANNOT_START = 'the Node that Orlop pins cannot start here'
const SYSTEMS = { darwin: 'macOS', win32: 'Windows', linux: 'Linux' }

/**
 * `hostObstacle` tells what keeps this host from building and booting, as far as that is known before anything is
 * downloaded; undefined when nothing does. An obstacle has a short `reason`, which the program gets as
 * ORLOP_CANNOT_BUILD, a `refusal` for the user, and `allowsOwnNode` if the other commands can run on the host's Node.
 */
export function hostObstacle() {
  const found = platformObstacle(process.platform, process.arch) || libraryObstacle(refuseLoader())
  const reason = process.env.ORLOP_CANNOT_BUILD
  if (found || !reason) return found
  return {
    reason,
    refusal: `builds are turned off (${reason}); unset ORLOP_CANNOT_BUILD`,
    allowsOwnNode: true,
  }
}

/** The obstacle of a system or a processor. Windows has neither the file modes nor the shell that all commands expect. */
export function platformObstacle(platform, arch) {
  const refusal = refusePlatform(platform, arch)
  return refusal && { reason: thisIs(platform, arch), refusal, allowsOwnNode: platform !== 'win32' }
}

/** The obstacle for what `refuseLoader` or `refuseLibraries` has answered. */
export function libraryObstacle(refusal) {
  return refusal && { reason: CANNOT_START, refusal, allowsOwnNode: true }
}

function thisIs(platform, arch) {
  return `this is ${SYSTEMS[platform] || platform} on ${arch}`
}

/** The refusal for a system or a processor, by Node's names for them; undefined for a Linux that builds. */
export function refusePlatform(platform, arch) {
  if (platform === 'linux' && arch in LOADERS) return undefined
  const refusal = `builds run on Linux on x86-64 or arm64 only, and ${thisIs(platform, arch)}`
  if (arch === 'ia32') return `${refusal}; install a 64-bit Node on a 64-bit Linux`
  if (!(arch in LOADERS)) return `${refusal}; ${ELSEWHERE}, or an emulated one (QEMU, slow)`
  if (platform === 'win32')
    return `${refusal}; run \`wsl --install\`, then install Node in WSL 2 and clone Orlop into your home there`
  return `${refusal}; run Orlop in a Linux virtual machine (Lima, UTM, VirtualBox or VMware), or on a Linux server`
}

/** The refusal for a host without glibc's loader. It comes before anything is downloaded. */
export function refuseLoader() {
  const loader = LOADERS[process.arch]
  return existsSync(loader) ? undefined : adviseOnLibraries(`${loader} is missing`, systemId())
}

/** The refusal for a host on which this Node does not start; undefined when it does. */
export function refuseLibraries(node) {
  const { status, signal, error, stderr } = spawnSync(node, ['--version'], {
    encoding: 'utf8',
    env: withoutOptions(),
  })
  // Ctrl-C says nothing about the host.
  if (status === 0 || signal === 'SIGINT') return undefined
  if (error && error.code === 'EACCES')
    return `cannot start ${node} (EACCES); move Orlop to a file system that is not mounted noexec`
  const said = error ? error.code : stderr.trim().split('\n')[0].replace(`${node}: `, '')
  return adviseOnLibraries(said || `it exited with ${signal || `status ${status}`}`, systemId())
}

/** @param id `ID` of /etc/os-release */
export function adviseOnLibraries(reason, id) {
  const cures = {
    alpine: 'Alpine has musl in place of glibc: run Orlop in a Debian container, such as node:26',
    nixos: 'set `programs.nix-ld.enable = true;` in configuration.nix and run `nixos-rebuild switch`',
  }
  const cure =
    cures[id] ||
    'it needs glibc 2.28 or newer, libstdc++ and libatomic: install them, or use a Debian container'
  return `${CANNOT_START} (${reason}); ${cure}`
}

/** A mistake in NODE_OPTIONS is not the host's, and Node itself explains it. */
function withoutOptions() {
  return Object.assign({}, process.env, { NODE_OPTIONS: '' })
}

function systemId() {
  const text = existsSync('/etc/os-release') ? readFileSync('/etc/os-release', 'utf8') : ''
  return (/^ID=["']?([\w.-]+)/m.exec(text) || [])[1]
}
