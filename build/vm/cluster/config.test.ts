import t from 'tap'
import { parseConfig } from './config.ts'
import { emulatedPace } from './userdata.ts'

t.test('config.rb may have comments anywhere, and arithmetic', async t => {
  const text = `=begin
$num_instances = 9
=end
$forwarded_ports = { # of the guest
  80 => 8000 + 80, # web {}
=begin
  22 => 2222,
=end
  443 =>
    8443 # "TLS"
}
$vm_memory = 2 * 1024 # MiB
$vm_cpus = (1 + 2**3 - 2) / 3; $user_data = "a #1" # b
__END__
$num_instances = 8
`
  const { config, notes } = parseConfig(text, 'c')
  const { numInstances, vmMemory, vmCpus, userData, forwardedPorts } = config
  t.strictSame([numInstances, vmMemory, vmCpus, userData, notes], [3, 2048, 2, 'a #1', []])
  t.strictSame([...forwardedPorts].flat(), [80, 8080, 443, 8443])
})

t.test('a setting without effect is named', async t => {
  const ruby = '$vb_cpus = 2\n$vm_cpus = 4\n$update_channel =\n$forwarded_ports = {80 => 1,\n80 => 2}'
  t.strictSame(parseConfig(ruby, 'c').notes, [
    'c:5: 80 is repeated; the last value is used',
    'c:1: vb_cpus has no effect: line 2 sets vm_cpus',
    'c:3: update_channel has no effect: it has no value',
  ])
  t.strictSame(parseConfig('user_data:\n', 'c').notes, ['c:1: user_data has no effect: it has no value'])
  t.equal(parseConfig('num_instances: &n 2\nvm_cpus: *n\n', 'c').config.vmCpus, 2)
})

t.test('a mistake is one line with its place', async t => {
  const cases: [text: string, message: RegExp][] = [
    [`$forwarded_ports = ${'{'.repeat(30_000)}`, /^c:1: this value is nested deeper than 16 levels$/],
    [`$vm_cpus = ${'('.repeat(30_000)}`, /^c:1: this value is nested deeper/],
    [`$vm_cpus = ${'1**'.repeat(20_000)}1`, /^c:1: this value is nested deeper/],
    [`vm_cpus: ${'{'.repeat(30_000)}`, /^c:1: the document is nested too deep/],
    ['$vm_cpus = 1 / 0', /^c:1: only lines such as/],
    ['$vm_cpus = 1\n=begin\n$vm_cpus = 2', /^c:2: =begin has no =end$/],
    ['$shared_folders = {\n$num_instances = 2\n$forwarded_ports = {}', /^c:1: only lines such as/],
    ['$vm_gui = ENV["GUI"]; $num_instances = 2', /^c:1: only lines such as/],
    ['$num_instance = 2', /^c:1: num_instance is not an option; did you mean num_instances\?$/],
    ['$constructor = 2', /^c:1: constructor is not an option/],
    ['vm_memory:', /^c:1: vm_memory must be a whole number from 256 to 1048576, not empty$/],
    ['user_data: [a]', /^c:1: user_data must be a path, not \["a"\]$/],
    ['vm_cpus: 1\nvm_cpus: 2', /^c:2: "vm_cpus" is already set in line 1$/],
  ]
  for (const [text, message] of cases)
    t.throws(() => parseConfig(text, 'c'), { name: 'UserError', message }, text.slice(0, 40))
})

t.test("the timing for emulation never overrides the user's own", async t => {
  for (const own of [
    '  heartbeat_interval: 50',
    'etcd2: {"election-timeout": 500}',
    'Environment=ETCD_ELECTION_TIMEOUT=500',
  ])
    t.equal(emulatedPace(`#cloud-config\n${own}\n`), undefined, own)
  t.not(emulatedPace('#cloud-config\n  # heartbeat-interval: 50\n'), undefined)
})
