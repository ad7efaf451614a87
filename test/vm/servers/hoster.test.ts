// The hoster that the tests of `orlop cluster` rent from. At most two servers run at once.

import { execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { promisify } from 'node:util'
import t from 'tap'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { FILE_TIMEOUT_MS } from '../lib/guest.ts'
import { SERVICES, USER_COMPUTER } from './lib/addresses.ts'
import type { Server } from './lib/server.ts'
import { Site } from './lib/site.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const folder = await temporaryFolder(t, tmpdir(), 'orlop-site-')
const site = await Site.open(folder)
t.teardown(() => site[Symbol.asyncDispose]())
const { env, publicKey: key } = await site.user('ann')

async function ssh(dest: string, command: string) {
  return (await promisify(execFile)('ssh', ['-o', 'BatchMode=yes', dest, command], { env })).stdout.trim()
}

function sudo(server: Server, command: string) {
  return ssh(server.dest, `echo '${server.sudoPassword}' | sudo -S ${command}`)
}

/** `get` returns the status line with which `ADDRESS:PORT` answers a server. */
function get(server: Server, place: string, path: string) {
  const request = `printf "GET ${path} HTTP/1.0\\r\\n\\r\\n" >&3; head -1 <&3`
  return ssh(server.dest, `timeout 20 bash -ec 'exec 3<>/dev/tcp/${place.replace(':', '/')}; ${request}'`)
}

async function digest(path: string) {
  return createHash('sha256')
    .update(await readFile(path))
    .digest('hex')
}

const mirrored = await site.rent({ key, root: 'md', network: 'static' })
const uefi = await site.rent({ key, firmware: 'uefi', login: 'sudo', dataDisk: true })
const dataDigest = await digest(uefi.dataDisk)

t.test('a static server has a /32 and its root on md', async t => {
  await mirrored.untilLogin()
  t.match(
    await ssh(mirrored.dest, 'ip -brief address'),
    /192\.0\.2\.11 peer 192\.0\.2\.1\/32 2001:db8:0:11::2\/64/,
  )
  t.match(await ssh(mirrored.dest, 'lsblk -rno TYPE,MOUNTPOINT'), /^raid1 \/$/m)
  t.match(await ssh(mirrored.dest, 'cat /proc/mdstat'), '[UU]')
  t.equal(await ssh(mirrored.dest, 'systemctl is-system-running --wait; dpkg --audit'), 'running')
})

t.test('a UEFI server has a boot entry, and its sudo wants the password', async t => {
  await uefi.untilLogin()
  t.match(await ssh(uefi.dest, 'efibootmgr'), /BootOrder: (\w{4}).*Boot\1\* debian/s)
  await t.rejects(ssh(uefi.dest, 'sudo -n true'), /password is required/)
  t.equal(await sudo(uefi, 'id -u'), '0')
  await t.rejects(ssh(`root@${uefi.address}`, 'true'), /Permission denied/)
})

t.test('servers reach one another, and each has its own identity', async t => {
  t.match(await sudo(uefi, `ping -c 1 ${mirrored.address}`), '1 received')
  t.match(await ssh(mirrored.dest, `ping -c 1 ${uefi.address}`), '1 received')
  for (const file of ['/etc/machine-id', '/etc/ssh/ssh_host_ed25519_key.pub'])
    t.not(await ssh(uefi.dest, `cut -c -70 ${file}`), await ssh(mirrored.dest, `cut -c -70 ${file}`))
})

t.test('a server reaches the registry, and a port of the host only when it is exposed', async t => {
  t.match(await get(mirrored, new URL(site.registry).host, '/v2/'), ' 200 ')
  const listener = createServer((_, response) => response.end())
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void listener.close())
  const { port } = listener.address() as AddressInfo
  for (const address of [USER_COMPUTER, SERVICES])
    await t.rejects(get(mirrored, `${address}:${port}`, '/'), /refused/)
  t.match(await get(mirrored, await site.expose(port), '/'), ' 200 ')
})

t.test('a static server is unreachable with a wrong gateway', async t => {
  const change = 'ip route replace default via 192.0.2.254 dev enp0s2 onlink'
  // The session that makes the change never hears of its end.
  const session = spawn('ssh', [mirrored.dest, change], { env, stdio: 'ignore' })
  t.teardown(() => void session.kill())
  await t.resolves(
    sudo(uefi, `timeout 60 sh -c 'while ping -c 1 -W 3 ${mirrored.address}; do sleep 1; done'`),
  )
  await t.rejects(ssh(mirrored.dest, 'true'), /timed out/)
  await mirrored.powerOff()
})

t.test('a plain BIOS server lets root in', async t => {
  const plain = await site.rent({ key })
  await plain.untilLogin()
  t.equal(await ssh(plain.dest, 'findmnt -no SOURCE /'), '/dev/vda3')
  t.match(await sudo(uefi, `ping -c 1 ${plain.address}`), '1 received')
  await plain.powerOff()
})

t.test('a server comes back from a power cut by its boot entry', async t => {
  await uefi.powerOff()
  await uefi.powerOn()
  await uefi.untilLogin()
  t.match(await ssh(uefi.dest, 'efibootmgr'), /BootCurrent: (\w{4}).*Boot\1\* debian/s)
  t.equal(await digest(uefi.dataDisk), dataDigest)
})
