// A member, fleetd and locksmith go on while their certificates and their authority are replaced.

import { chmod, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import type { Coordinator } from '../../daemons/locksmith/host/coordinator.ts'
import { LocalWorld } from '../../daemons/locksmith/host/world.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { ownFolder, Place, Program, UNPRIVILEGED, until } from './lib/program.ts'

t.test('a change of the authority', async t => {
  const folder = await ownFolder(t)
  const place = new Place('n1', folder, { client: 'https' })
  const hosts = [place.address]
  // The new certificate has signed itself, so it is its own authority.
  const [old, next] = [testCertificate('old', { hosts }), testCertificate('new', { hosts, isUnsigned: true })]
  const ssl = join(folder, 'ssl')
  const [certFile, keyFile, caFile] = [join(ssl, 'cert'), join(ssl, 'key'), join(ssl, 'ca')]
  await mkdir(ssl)
  await Promise.all([writeFile(certFile, old.cert), writeFile(keyFile, old.key), writeFile(caFile, old.ca)])
  const flags = [...place.flags, '--cert-file', certFile, '--key-file', keyFile, '--trusted-ca-file', caFile]
  const member = new Program(t, 'daemons/etcd/main.ts', flags, {}, UNPRIVILEGED)
  await member.says('published')
  const env = {
    DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${folder}/no-bus`,
    FLEET_ETCD_SERVERS: place.clientUrl,
    FLEET_ETCD_CAFILE: caFile,
    FLEET_ETCD_CERTFILE: certFile,
    FLEET_ETCD_KEYFILE: keyFile,
    FLEET_UNITS_DIRECTORY: join(folder, 'units'),
    FLEET_PUBLIC_IP: '10.0.0.1',
    FLEET_AGENT_TTL: '3s',
  }
  const fleetd = new Program(t, 'daemons/fleet/main.ts', ['--config', '/dev/null'], env, UNPRIVILEGED)
  const world = new LocalWorld({ env, coordinator: {} as Coordinator })
  world.log = () => {}
  t.teardown(() => world.close())
  const store = {
    endpoints: [place.clientUrl],
    caFile,
    certFile,
    keyFile,
    username: '',
    password: '',
    group: '',
  }
  const places = async () => (await (await world.lock(store)).read()).max
  const machines = async () =>
    (await place.ask('GET', '/v2/keys/_coreos.com/fleet/machines?recursive=true')).body
  const isListed = async () => (await machines()).includes('10.0.0.1')
  const allSay = (text: string | RegExp) => Promise.all([member.says(text), fleetd.says(text)])
  place.tls = old
  await until('fleetd in the list', isListed)
  t.equal(await places(), 1)

  await chmod(ssl, 0)
  await allSay(/cannot be used: open .*cert: permission denied/).finally(() => chmod(ssl, 0o700))
  t.equal(await place.set('/a', '1'), 201, 'the member outlives a folder that it may not enter')

  await writeFile(caFile, next.cert)
  await writeFile(certFile, next.cert)
  await chmod(keyFile, 0o200)
  await writeFile(keyFile, next.key)
  await allSay(/cannot be used: open .*key: permission denied/)
  t.equal(await place.get('/a'), '1', 'and shows the old certificate while the new key is closed to it')
  await chmod(keyFile, 0o600)
  await allSay('is used from now on')
  place.tls = { ...next, ca: next.cert }
  t.equal(await place.get('/a'), '1', 'and the new one after a chmod')

  await member.kill()
  await new Program(t, 'daemons/etcd/main.ts', flags).says('published')
  await place.ask('DELETE', '/v2/keys/_coreos.com/fleet/machines?recursive=true')
  t.ok(await until('fleetd in the list again', isListed), 'fleetd connects with the new files')
  t.equal(await until('the reboot lock', places), 1, 'so does locksmith')
})
