import t from 'tap'
import { dnsmasqConfig } from './dnsmasq.ts'
import { PLAIN } from './machines.ts'
import { routeOf } from './route.ts'
import { machineScript } from './script.ts'
import { fillTemplate } from './template.ts'

const MAC = '52-54-00-12-34-56'
const CALLER = { mac: MAC, uuid: undefined }
const PLACE = { base: 'http://10.0.0.2:8080', image: 'orlop-1.2.3' }

t.test('scripts', t => {
  const diskless = machineScript(
    { ...PLAIN, hostname: 'core-01', userData: 'u', kernel: 'a=b' },
    CALLER,
    PLACE,
  )
  const url = `http://10.0.0.2:8080/user-data?mac=${MAC}`
  t.match(diskless, / initrd=orlop-1\.2\.3\.initrd .* systemd\.hostname=core-01 a=b\ninitrd http/)
  t.ok(diskless.includes(` cloud-config-url=${url} `))
  t.notMatch(diskless, 'inst.')
  const install = machineScript({ ...PLAIN, boot: 'install', disk: '/dev/vda', userData: 'u' }, CALLER, PLACE)
  t.ok(install.includes(` coreos.inst.install_dev=/dev/vda coreos.inst.user_data_url=${url} `))
  t.notMatch(install, 'cloud-config-url', 'the configuration is for the installed system')
  t.match(machineScript({ ...PLAIN, boot: 'disk' }, CALLER, PLACE), /\nsanboot /)
  t.end()
})

t.test('requests', t => {
  const files = ['orlop-1.2.3.initrd']
  const route = (method: string, path: string, query = '') => routeOf(method, path, query, files)
  t.strictSame(route('GET', '/boot.ipxe'), { kind: 'first' })
  t.strictSame(route('GET', '/boot.ipxe', `mac=${MAC}&uuid=`), { kind: 'script', caller: CALLER })
  t.strictSame(route('HEAD', '/files/orlop-1.2.3.initrd'), { kind: 'file', name: 'orlop-1.2.3.initrd' })
  t.strictSame(route('POST', '/installed', `mac=${MAC}`), { kind: 'installed', caller: CALLER })
  const refused: [string, string, string, number][] = [
    ['GET', '/files/../machines.yml', '', 404],
    ['GET', '/files/orlop-1.2.3.raw', '', 404],
    ['GET', '/files/', '', 404],
    ['GET', '/', '', 404],
    ['POST', '/boot.ipxe', '', 405],
    ['GET', '/installed', `mac=${MAC}`, 405],
    ['GET', '/boot.ipxe', 'mac=1', 400],
    ['GET', '/user-data', '', 400],
    ['GET', '/boot.ipxe', `mac=${MAC}&uuid=x%0Ay`, 400],
  ]
  for (const [method, path, query, status] of refused)
    t.match(route(method, path, query), { kind: 'refused', reply: { status } }, `${method} ${path}?${query}`)
  t.end()
})

t.test('user-data is filled in, and templates of Go stay', t => {
  const values = new Map([['hostname', '$& a']])
  const text = "a: {{hostname}} {{ hostname }}\nb: docker ps --format '{{.ID}}{{if .Names}}x{{end}}'\n"
  t.equal(
    fillTemplate(text, values, 'u'),
    text.replaceAll(/\{\{ ?hostname ?\}\}/g, () => '$& a'),
  )
  t.throws(() => fillTemplate('a\nb: {{rack}}\n', values, 'u'), {
    message: 'u:2: {{rack}} has no value for this machine',
    hint: 'defined names: hostname',
  })
  t.end()
})

t.test('dnsmasq, beside the DHCP server that is there', t => {
  const config = dnsmasqConfig({ name: 'eth0', address: '192.168.50.130', netmask: '255.255.255.128' }, 8080)
  t.match(config, /^interface=eth0$/m)
  t.match(config, /^dhcp-range=192\.168\.50\.128,proxy$/m)
  t.match(config, 'pxe-service=tag:ipxe,X86-64_EFI,"Orlop",http://192.168.50.130:8080/boot.ipxe')
  t.end()
})
