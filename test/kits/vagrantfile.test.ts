// The Vagrantfile of the project, loaded by Ruby with an object in place of Vagrant that writes down what is asked for.

import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { type Box, encodeCatalogue, type Provider } from '../../build/kits/text/boxes.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { type Call, lacksRuby, loadVagrantfile, projectFolder } from './lib/vagrantfile.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const skip = await lacksRuby()

/** `OLD_USER_DATA` is written as for CoreOS: the line of the token is a comment. */
const OLD_USER_DATA = `#cloud-config

---
coreos:
  etcd2:
    #discovery: https://discovery.etcd.io/<token>
    advertise-client-urls: http://$public_ipv4:2379
    initial-advertise-peer-urls: http://$private_ipv4:2380
  units:
    - name: etcd2.service
      command: start
`
/** The program for a token that such a config.rb has. */
const OLD_CONFIG = `$num_instances=2
$new_discovery_url="https://discovery.etcd.io/new?size=#{$num_instances}"
if File.exists?('user-data') && ARGV[0].eql?('up')
  require 'open-uri'
  token = open($new_discovery_url).read
  File.open('user-data', 'w') { |file| file.write(token) }
end
$update_channel='alpha'
$vb_memory = 2048
`

const called = (calls: Call[], path: string): unknown[][] =>
  calls.filter(([name]) => name === path).map(([, ...words]) => words)

/** `given` reads the user-data that a machine gets. */
const given = (folder: string, name: string): Promise<string> =>
  readFile(join(folder, '.vagrant', `user-data-${name}`), 'utf8')

/** A discovery service that counts its tokens, or answers with an error, or hangs up. */
async function startDiscovery(
  t: Test,
  status = 200,
  token = 'http://disc.test/token',
): Promise<{ url: string; asked: string[] }> {
  const asked: string[] = []
  const server = createServer((request, response) => {
    asked.push(request.url ?? '')
    if (status === 0) return request.destroy()
    response.writeHead(status).end(`${token}${asked.length}`)
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/new`, asked }
}

t.test("without files of one's own: three machines that know one another", { skip }, async t => {
  const folder = await projectFolder(t)
  const { code, stderr, calls } = await loadVagrantfile(folder, ['up'])
  t.strictSame({ code, stderr }, { code: 0, stderr: '' })
  t.strictSame(
    called(calls, 'vm.define').map(([name]) => name),
    ['core-01', 'core-02', 'core-03'],
  )
  t.match(called(calls, 'vm.define.core-02.vm.network'), [['private_network', { ip: '172.17.8.102' }]])
  const steps = called(calls, 'vm.define.core-03.vm.provision').map(words => words.at(-1)) as {
    name?: string
  }[]
  t.strictSame(
    steps.map(({ name }) => name),
    ['address', undefined, 'user-data', 'wait'],
  )
  t.match(steps[0], { inline: /^echo COREOS_PRIVATE_IPV4=172\.17\.8\.103 >> \/etc\/environment$/m })
  const members = [1, 2, 3].map(number => `core-0${number}=http://172.17.8.10${number}:2380`).join()
  t.match(await given(folder, 'core-02'), `    name: core-02\n    initial-cluster: ${members}\n`)
})

t.test('an old config.rb with its user-data works, and its files stay as they are', { skip }, async t => {
  const folder = await projectFolder(t, { 'config.rb': OLD_CONFIG, 'user-data': OLD_USER_DATA })
  const { code, stderr, calls } = await loadVagrantfile(folder, ['up'])
  t.strictSame({ code, stderr }, { code: 0, stderr: '' })
  t.equal(called(calls, 'vm.define').length, 2)
  t.strictSame(called(calls, 'vm.provider.virtualbox.memory='), [['2048', {}]])
  t.match(JSON.stringify(called(calls, 'vm.define.core-01.vm.provision')), 'echo GROUP=alpha')
  t.match(
    await given(folder, 'core-01'),
    /\n {4}name: core-01\n {4}initial-cluster: core-01=[^,]+,core-02=[^,]+\n/,
  )
  t.equal(await readFile(join(folder, 'user-data'), 'utf8'), OLD_USER_DATA)
})

t.test('one token for a cluster, and a new one when no machine is left', { skip }, async t => {
  const { url, asked } = await startDiscovery(t)
  const folder = await projectFolder(t, {
    'config.rb': `$num_instances = 2\n$new_discovery_url = '${url}'\n`,
  })
  const up = async (): Promise<string> => {
    t.match(await loadVagrantfile(folder, ['up']), { code: 0, stderr: '' })
    const texts = [await given(folder, 'core-01'), await given(folder, 'core-02')]
    const tokens = texts.map(text => /discovery: (\S+)/.exec(text)?.[1])
    t.equal(tokens[0], tokens[1])
    return tokens[0]!
  }
  t.equal(await up(), 'http://disc.test/token1')
  t.strictSame(asked, ['/new?size=2'])
  const machine = join(folder, '.vagrant/machines/core-01/libvirt')
  await mkdir(machine, { recursive: true })
  await writeFile(join(machine, 'id'), 'x')
  t.equal(await up(), 'http://disc.test/token1', 'there is a machine')
  await rm(join(machine, 'id'))
  t.equal(await up(), 'http://disc.test/token2', 'all are destroyed')
  await loadVagrantfile(folder, ['status'])
  t.equal(asked.length, 2, 'other commands ask for none')
})

t.test('a machine that comes later joins as a proxy', { skip }, async t => {
  const folder = await projectFolder(t)
  await loadVagrantfile(folder, ['up'], { NUM_INSTANCES: '1' })
  await mkdir(join(folder, '.vagrant/machines/core-01/libvirt'), { recursive: true })
  await writeFile(join(folder, '.vagrant/machines/core-01/libvirt/id'), 'x')
  await loadVagrantfile(folder, ['up'], { NUM_INSTANCES: '2' })
  t.match(
    await given(folder, 'core-02'),
    "    proxy: 'on'\n    initial-cluster: core-01=http://172.17.8.101:2380\n",
  )
})

t.test('what is wrong is told in one line, before anything is asked for', { skip }, async t => {
  const [failing, silent] = [await startDiscovery(t, 503), await startDiscovery(t, 0)]
  const odd = await startDiscovery(t, 200, 'http://disc.test/"a')
  const cases: [files: Record<string, string>, pattern: RegExp][] = [
    [{ 'user-data': '#cloud-config\ncoreos:\n  units: [\n' }, /user-data: line \d+: /],
    [{ 'user-data': '#cloud-config\n- a\n' }, /user-data: must be keys with values/],
    [{ 'user-data': '#cloud-config\ncoreos:\n  units:\n    - command: start\n' }, /each unit has a name/],
    [{ 'user-data': '{"ignition": ' }, /user-data: /],
    [{ 'config.rb': '$num_instances = 0\n' }, /\$num_instances must be a whole number from 1 to 50, not 0/],
    [{ 'config.rb': '$num_instances = \n)' }, /config\.rb:2: /],
    [{ 'config.rb': "$instance_name_prefix = 'a #b'\n" }, /\$instance_name_prefix must be letters/],
    [{ 'config.rb': `$new_discovery_url = '${odd.url}'\n` }, /gave no token but "http/],
    [{ 'config.rb': "$update_channel = 'a; b'\n" }, /must be the name of a channel/],
    [
      { 'config.rb': `$new_discovery_url = '${failing.url}'\n` },
      /gave no token but status 503: see \$new_disc/,
    ],
    [{ 'config.rb': `$new_discovery_url = '${silent.url}'\n` }, /gave no token \(.+\): see \$new_disc/],
  ]
  for (const [files, pattern] of cases) {
    const { code, stderr, calls } = await loadVagrantfile(await projectFolder(t, files), ['up'])
    t.equal(code, 1)
    t.match(stderr, pattern)
    t.equal(stderr.trimEnd().split('\n').length, 1, stderr)
    t.strictSame(
      called(calls, 'vm.define.core-01.vm.provision').filter(words => words[0] === 'file'),
      [],
    )
  }
})

t.test('user-data and config.rb are read however they were saved', { skip }, async t => {
  const utf16 = (text: string): Buffer => Buffer.from(text.replaceAll('\n', '\r\n'), 'utf16le')
  const ways: Record<string, (text: string) => Buffer | string> = {
    plain: text => text,
    'mark and CRLF': text => `\ufeff${text.replaceAll('\n', '\r\n')}`,
    CR: text => text.replaceAll('\n', '\r'),
    'UTF-16 of PowerShell': text => utf16(`\ufeff${text}`),
    'UTF-16BE without a mark': text => utf16(text).swap16(),
  }
  const folder = await projectFolder(t)
  let expected: string | undefined
  for (const [way, save] of Object.entries(ways)) {
    await writeFile(join(folder, 'config.rb'), save(OLD_CONFIG))
    await writeFile(join(folder, 'user-data'), save(`\n${OLD_USER_DATA}# Grüße\n`))
    await rm(join(folder, '.vagrant'), { recursive: true, force: true })
    t.equal((await loadVagrantfile(folder, ['up'])).stderr, '', way)
    expected ??= await given(folder, 'core-02')
    t.equal(await given(folder, 'core-02'), expected, way)
  }
  t.match(expected, /name: core-02\n.*Grüße\n$/s)
})

t.test('the members go into the section of etcd, and nowhere else', { skip }, async t => {
  const file = '#cloud-config\nwrite_files:\n  - path: /etc/é\n    content: |\n      discovery: mine\n'
  const section = (keys: string): string =>
    `${file}coreos: {etcd2: {${keys}, initial-advertise-peer-urls: "http://$private_ipv4:2380"}}\n`
  const folder = await projectFolder(t, {
    'config.rb': '',
    'user-data': section('discovery: <discovery_url>'),
  })
  await loadVagrantfile(folder, ['up'])
  t.equal(
    await given(folder, 'core-01'),
    section("name: core-01, initial-cluster: 'core-01=http://172.17.8.101:2380'"),
  )
  const unused = '#cloud-config\n#discovery: <discovery_url>\n'
  const { url, asked } = await startDiscovery(t)
  await writeFile(join(folder, 'config.rb'), `$new_discovery_url = '${url}'\n`)
  await writeFile(join(folder, 'user-data'), unused)
  await loadVagrantfile(folder, ['up'])
  t.strictSame([await given(folder, 'core-01'), asked], [unused, []], 'a comment needs no token')
})

t.test('a setting or a file that has no effect is named', { skip }, async t => {
  const config = '$own = 2\n$vm_cpus = $own\n$vm_memroy = 2048\n'
  const folder = await projectFolder(t, { 'config.rb': config, 'user-data.txt': '' })
  const { code, stderr } = await loadVagrantfile(folder, ['up'], { NUM_INSTANCES: 'two' })
  t.equal(code, 0)
  t.strictSame(stderr.replace(`${folder}/`, '').trimEnd().split('\n'), [
    'orlop: NUM_INSTANCES="two" is ignored: it must be a number from 1 to 50',
    'orlop: config.rb:3: unknown setting $vm_memroy is ignored; see config.rb.sample',
    'orlop: user-data.txt is ignored: rename it to user-data',
  ])
})

t.test('the network is host-only where VirtualBox allows that, and internal elsewhere', { skip }, async t => {
  const cases: [platform: string, version: string, listed: string | undefined, isInternal: boolean][] = [
    ['x86_64-linux', '7.1.4r1', undefined, true],
    ['x86_64-linux', '7.1.4r1', '# * 172.17.8.0/24\n* 10.0.0.0/8 ::/0\n', true],
    ['x86_64-linux', '7.1.4r1', '* 172.17.8.96/27\n', true],
    ['x86_64-linux', '7.1.4r1', '* 172.17.8.0/24 192.168.56.0/21\n', false],
    ['x86_64-linux', '6.1.26_Ubuntur1', undefined, false],
    ['x86_64-darwin22', '6.1.50r1', undefined, true],
    ['x86_64-darwin22', '7.0.20r1', undefined, false],
    ['x64-mingw-ucrt', '7.1.4r1', undefined, false],
  ]
  const folder = await projectFolder(t)
  const env = { PATH: `${folder}:${process.env.PATH}`, RUBYOPT: '-W0 -r./host.rb' }
  for (const [platform, version, listed, isInternal] of cases) {
    await writeFile(join(folder, 'VBoxManage'), `#!/bin/sh\necho ${version}\n`, { mode: 0o755 })
    const host = `require 'net/http'\nRUBY_PLATFORM = '${platform}'\nVBOX_NETWORKS = 'networks.conf'\n`
    await writeFile(join(folder, 'host.rb'), host)
    const list = join(folder, 'networks.conf')
    await (listed === undefined ? rm(list, { force: true }) : writeFile(list, listed))
    const { calls } = await loadVagrantfile(folder, ['status'], env)
    const [[, options]] = called(calls, 'vm.define.core-03.vm.network') as [[string, object]]
    const told = called(calls, 'vm.define.core-03.vm.virtualbox.vm.post_up_message=')
    t.strictSame(
      ['virtualbox__intnet' in options, told.length],
      [isInternal, Number(isInternal)],
      JSON.stringify([platform, version, listed]),
    )
  }
})

t.test('a folder that was moved uses the boxes beside it', { skip }, async t => {
  const box = (provider: Provider): Box => ({
    provider,
    url: `file:///gone/orlop-${provider}.box`,
    sha256: 'ab',
  })
  const catalogue = encodeCatalogue('1.2.3', [box('virtualbox'), box('libvirt')])
  const built = await projectFolder(t, { 'orlop.json': catalogue, 'orlop-virtualbox.box': '' })
  const folder = join(built, 'my bôxes #1')
  await mkdir(folder)
  for (const name of ['Vagrantfile', 'orlop.json', 'orlop-virtualbox.box'])
    await rename(join(built, name), join(folder, name))
  const [[path]] = called((await loadVagrantfile(folder, ['up'])).calls, 'vm.box_url=') as [[string]]
  const moved = catalogue.replace('file:///gone', pathToFileURL(folder).href)
  t.strictSame(JSON.parse(await readFile(path, 'utf8')), JSON.parse(moved))
})
