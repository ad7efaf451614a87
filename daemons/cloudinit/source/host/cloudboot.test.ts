import { rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { cloudMachine, KEYS, USER_DATA } from '../../../../test/lib/clouds/machine.ts'
import { PRIVATE } from '../../../../test/lib/clouds/services.ts'

const OEM = '/usr/share/oem/cloud-config.yml'
const MOUNTED = '/run/orlop/configdrive'
const DRIVE = {
  '/dev/disk/by-label/config-2': '',
  [`${MOUNTED}/openstack/latest/user_data`]: 'drive',
  [`${MOUNTED}/openstack/latest/meta_data.json`]: '{"hostname":"of-drive"}',
}
const away = (_, response) => response.destroy()

t.test('no service is asked unless it is detected or named', async t => {
  const { mock, put, boot } = await cloudMachine(t, 'vultr')
  await put({ '/sys/class/dmi/id/sys_vendor': 'QEMU' })
  t.strictSame([(await boot()).main, mock.asked], [undefined, []])
  for (const defersCloud of [true, false])
    t.equal(
      (await boot({ explicit: [{ kind: 'cloud', argument: 'vultr' }], defersCloud })).got.userData,
      USER_DATA,
    )
})

t.test('the saved answers serve this machine alone', async t => {
  const { root, mock, put, boot } = await cloudMachine(t, 'hetzner')
  const { got } = await boot()
  t.equal((await stat(join(root, 'w/cloud.json'))).mode & 0o777, 0o600)
  mock.asked.length = 0
  const early = await boot({ network: false })
  t.strictSame(
    [early.got.network, early.got.keys, early.got.userData, early.waitsFor, mock.asked],
    [got.network, undefined, undefined, 'metadata service: Hetzner', []],
  )
  mock.fault = away
  t.strictSame((await boot()).got, got)
  await put({ '/sys/class/dmi/id/product_uuid': 'two' })
  const nothing = { name: undefined, keys: undefined, userData: undefined, addresses: {}, network: [] }
  const clone = await boot()
  t.strictSame([clone.got, clone.failures.length], [nothing, 1])
  for (const rest of ['', ',"instance":{"keys":"x","substitutes":{}}}', ',"userData":7}']) {
    await put({ '/w/cloud.json': `{"version":1,"owner":"hetzner two"${rest}` })
    t.strictSame((await boot()).got, nothing, 'a damaged file')
  }
})

t.test('answers that cannot be saved still count', async t => {
  const { put, boot } = await cloudMachine(t, 'hetzner')
  await put({ '/w': '' })
  const { got, lines } = await boot()
  t.strictSame(got.keys, KEYS)
  t.match(lines.join('\n'), /^warning: .*its answers are not saved.*$/)
})

t.test('user data that cannot be read does not cost the keys', async t => {
  const { mock, boot } = await cloudMachine(t, 'oracle')
  mock.overrides = { '/opc/v2/instance/metadata/user_data': '#!' }
  const { got, failures } = await boot()
  t.strictSame([got.keys, got.userData], [KEYS, undefined])
  t.match(failures.join('\n'), /^.*the user data is not valid base64.*$/)
})

t.test('beside a config drive, the cloud gives keys and addresses', async t => {
  const { mock, put, boot } = await cloudMachine(t, 'digitalocean')
  await put(DRIVE)
  const { got } = await boot()
  t.strictSame(
    [got.userData, got.name, got.keys, got.addresses.private_ipv4],
    ['drive', 'of-drive', KEYS, PRIVATE],
  )
  const broken = await boot({ run: async () => ({ status: 1, stdout: '', stderr: 'bad' }) })
  t.strictSame([broken.got.userData, broken.got.keys], [undefined, KEYS], 'a broken drive still overrides')
  t.notMatch(mock.asked.join(), 'user-data')
})

t.test("OpenStack's config drive replaces its service", async t => {
  const { mock, put, boot } = await cloudMachine(t, 'openstack')
  await put(DRIVE)
  t.strictSame([(await boot()).got.userData, mock.asked], ['drive', []])
})

t.test('built-in user data waits only if it names an address, and needs no service', async t => {
  const { mock, put, boot } = await cloudMachine(t, 'gce')
  await put({ [OEM]: '#cloud-config\n' })
  t.ok((await boot({ network: false })).oem.userData)
  await put({ [OEM]: '#cloud-config\nhostname: $private_ipv4\n' })
  t.equal((await boot({ network: false })).oem.userData, undefined)
  mock.fault = away
  const { oem, failures, warnings } = await boot()
  t.strictSame([oem.userData.length > 0, failures, warnings.length], [true, [], 1])
})

t.test("Azure's custom data outlasts its disc, and user data comes first", async t => {
  const { root, mock, put, boot } = await cloudMachine(t, 'azure')
  await put({
    '/sys/block/sr0/dev': '11:0',
    '/run/udev/data/b11:0': 'E:ID_FS_TYPE=udf\n',
    [`${MOUNTED}/CustomData.bin`]: 'custom',
  })
  const ran = []
  const run = async (...words) => ran.push(words.flat().join(' ')) && { status: 0, stdout: '', stderr: '' }
  t.equal((await boot({ run })).got.userData, USER_DATA)
  t.match(ran[0], /^mount -t udf .* \/dev\/sr0 /)
  await rm(join(root, 'run'), { recursive: true })
  mock.server.userData = undefined
  t.equal((await boot()).got.userData, 'custom')
})
