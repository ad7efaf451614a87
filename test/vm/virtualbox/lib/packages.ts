// Debian's VirtualBox, unpacked into a folder of the cache. Only `sid` has it, and it needs that suite's libraries.

import { createHash } from 'node:crypto'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Laboratory } from '../../lib/image.ts'
import { type Deb, fetchFromSuite, type SuiteWish } from '../../lib/suite.ts'

const WISH: SuiteWish = {
  suite: 'sid',
  components: ['main', 'contrib'],
  wanted: [
    ...['virtualbox', 'virtualbox-qt', 'xvfb'],
    ...[
      'base-files',
      'coreutils',
      'dash',
      'grep',
      'iproute2',
      'mawk',
      'sed',
      'genisoimage',
      'openssh-client',
    ],
  ],
  exclude: {
    'virtualbox-dkms': 'no kernel driver is loaded',
    python3: 'only the bindings use it',
  },
}

/** Maintainer scripts would write these. */
const FILES = {
  'etc/passwd': 'root:x:0:0:root:/root:/bin/sh\n',
  'etc/group': 'root:x:0:\n',
  'etc/hosts': '127.0.0.1 localhost\n',
}

export type Unpacked =
  { kind: 'unpacked'; root: string; version: string } | { kind: 'missing'; reason: string }

/** `unpackVirtualBox` returns the root folder of VirtualBox and its programs, or why this host cannot have it. */
export async function unpackVirtualBox({ cache, tools }: Laboratory): Promise<Unpacked> {
  if (OWN_ARCH !== 'amd64') return { kind: 'missing', reason: "Debian's VirtualBox is for x86-64 hosts" }
  let debs: Deb[]
  try {
    debs = await fetchFromSuite(cache, WISH)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const reason = [`Debian's package virtualbox is not to be had: ${error.message}`, error.hint ?? []]
    return { kind: 'missing', reason: reason.flat().join('; ') }
  }
  const inputs = JSON.stringify([debs.map(({ sha256 }) => sha256), FILES])
  const root = await cache.entry(
    'virtualbox',
    createHash('sha256').update(inputs).digest('hex'),
    async out => {
      await mkdir(out)
      for (const { file } of debs) await tools.run('busybox', ['dpkg-deb', '-x', file, out])
      for (const [path, text] of Object.entries(FILES)) await writeFile(join(out, path), text)
      await symlink('mawk', join(out, 'usr/bin/awk'))
    },
  )
  return { kind: 'unpacked', root, version: debs.find(({ name }) => name === 'virtualbox')!.version }
}
