import { chmod } from 'node:fs/promises'
import t from 'tap'

const MODULE = new URL('platform.mjs', import.meta.url).href
const {
  refusePlatform,
  platformObstacle,
  refuseLibraries,
  adviseOnLibraries,
}: {
  refusePlatform(platform: string, arch: string): string | undefined
  platformObstacle(platform: string, arch: string): object | undefined
  refuseLibraries(node: string): string | undefined
  adviseOnLibraries(reason: string, id: string): string
} = await import(MODULE)

t.test('another system is told what to do instead', async t => {
  t.equal(refusePlatform('linux', 'x64'), undefined)
  t.match(refusePlatform('win32', 'x64'), /this is Windows on x64; run `wsl --install`/)
  t.match(refusePlatform('darwin', 'x64'), /macOS on x64; run Orlop in a Linux virtual machine/)
  for (const platform of ['darwin', 'win32', 'linux'])
    t.match(refusePlatform(platform, 'arm64'), /use an x86-64 Linux/)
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
  t.match(platformObstacle('linux', 'arm64'), { reason: 'this is Linux on arm64', allowsOwnNode: true })
  t.match(platformObstacle('win32', 'x64'), { allowsOwnNode: false })
  t.equal(platformObstacle('linux', 'x64'), undefined)
})
