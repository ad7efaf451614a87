import { chmod } from 'node:fs/promises'
import t from 'tap'
import { ARCHITECTURES } from '#lib/architecture.ts'

const MODULE = new URL('platform.mjs', import.meta.url).href
const {
  LOADERS,
  refusePlatform,
  platformObstacle,
  refuseLibraries,
  adviseOnLibraries,
}: {
  LOADERS: object
  refusePlatform(platform: string, arch: string): string | undefined
  platformObstacle(platform: string, arch: string): object | undefined
  refuseLibraries(node: string): string | undefined
  adviseOnLibraries(reason: string, id: string): string
} = await import(MODULE)

t.test('another system is told what to do instead', async t => {
  t.equal(refusePlatform('linux', 'x64'), undefined)
  t.match(refusePlatform('win32', 'x64'), /this is Windows on x64; run `wsl --install`/)
  t.match(refusePlatform('darwin', 'x64'), /macOS on x64; run Orlop in a Linux virtual machine/)
  t.equal(refusePlatform('linux', 'arm64'), undefined)
  t.match(refusePlatform('darwin', 'arm64'), /macOS on arm64; run Orlop in a Linux virtual machine/)
  t.match(refusePlatform('linux', 'riscv64'), /on x86-64 or arm64 only, .* use such a Linux/)
})

t.test('the launcher knows the architectures of the table', async t => {
  const table = Object.values(ARCHITECTURES).map(({ node, loader }) => [node, loader])
  t.strictSame(LOADERS, Object.fromEntries(table))
})

t.test('a Node that cannot start gets one line with the cure', async t => {
  const node = `${t.testdir({ node: '#!/bin/sh\necho "$0: no libstdc++.so.6\nmore" >&2; exit 127' })}/node`
  t.match(refuseLibraries(node), /EACCES.*noexec/)
  await chmod(node, 0o755)
  t.match(refuseLibraries(node), /^the Node that Orlop pins cannot start here \(no libstdc\+\+\.so\.6\); .+$/)
  t.equal(refuseLibraries(process.execPath), undefined)
  t.match(adviseOnLibraries('x', 'alpine'), 'Debian container')
  t.match(adviseOnLibraries('x', 'nixos'), 'nix-ld')
})

t.test('the reason for the program is short', async t => {
  t.match(platformObstacle('darwin', 'arm64'), { reason: 'this is macOS on arm64', allowsOwnNode: true })
  t.match(platformObstacle('linux', 's390x'), { reason: 'this is Linux on s390x', allowsOwnNode: true })
  t.match(platformObstacle('win32', 'x64'), { allowsOwnNode: false })
  t.equal(platformObstacle('linux', 'x64'), undefined)
})
