import t from 'tap'
import { findProfile, type Profile, parseMachines, readMac } from './machines.ts'
import { Warnings } from './warnings.ts'

const ONE = '52-54-00-12-34-56'
const UUID = '4c4c4544-0038-5210-8031-b4c04f4d3132'
const parse = (text: string): Profile[] => parseMachines(text, 'machines.yml')

t.test('the first profile that fits a machine counts', t => {
  const profiles = parse(`machines:
  - mac: 52:54:00:12:34:56
    hostname: core-01
    user_data: user-data
    vars: {rack: a3, slots: 0644}
    kernel: console=ttyS1,115200n8
  - {uuid: ${UUID.toUpperCase()}, boot: install, disk: smallest}
  - boot: disk
`)
  t.match(profiles[0], { mac: ONE, hostname: 'core-01', boot: 'diskless', userData: 'user-data', line: 2 })
  t.strictSame(Object.fromEntries(profiles[0]!.vars), { rack: 'a3', slots: '0644' })
  t.equal(findProfile(profiles, { mac: ONE, uuid: UUID }), profiles[0])
  const other = readMac('52:54:00:00:00:01')!
  t.equal(findProfile(profiles, { mac: other, uuid: UUID })?.disk, 'smallest')
  t.equal(findProfile(profiles, { mac: other, uuid: undefined })?.boot, 'disk')
  t.equal(findProfile(profiles.slice(0, 2), { mac: other, uuid: undefined }), undefined)
  t.equal(readMac('52-54-00:12:34:56'), undefined)
  t.end()
})

t.test('mistakes are told with line and key', t => {
  const cases: [string, string | RegExp][] = [
    ['machines:\n  - mack: 1\n', 'machines.yml:2: unknown key mack'],
    ['machines:\n  - mac: 52:54\n', /^machines.yml:2: mac must be an address such as .*, not '52:54'$/],
    ['machines:\n  - boot: install\n', /^machines.yml:2: install needs disk/],
    ['machines:\n  - boot: net\n', "machines.yml:2: boot must be diskless, install, disk, not 'net'"],
    ['machines:\n  - {boot: install, disk: ../sda}\n', /^machines.yml:2: disk must be smallest/],
    ['machines:\n  - disk: smallest\n', 'machines.yml:2: disk is for boot: install, and this is diskless'],
    ['machines:\n  - kernel: a && reboot\n', /^machines.yml:2: kernel has '&&'/],
    ['machines:\n  - hostname: "a b"\n', /^machines.yml:2: hostname must be/],
    ['machines:\n  - vars: {a: [1]}\n', 'machines.yml:2: vars: a must be a string'],
    [
      'machines:\n  - boot: disk\n  - mac: 52:54:00:12:34:56\n',
      /^machines.yml:3: this entry is never used.* line 2 /,
    ],
    ['machines:\n  - boot: disk\n    mac:\n', 'machines.yml:3: mac has no value'],
    ['machines:\n  - mac: ""\n', 'machines.yml:2: mac has no value'],
    ['machines:\n  - uuid: ~\n', 'machines.yml:2: uuid has no value'],
    ['machines:\n  - mac: "\\n"\n', /^machines.yml:2: mac must be/],
    ['machines:\n  - boot: disk\n    boot: disk\n', /^machines.yml:3: "boot" is already defined/],
    ['machines:\n  - kernel: a ; shell\n', /kernel has ';'/],
    ['machines:\n  - kernel: "a #b"\n', /kernel has '#'/],
    ['machines:\n  - kernel: a\\\n', /kernel has '\\'/],
    [`machines:\n  - kernel: a=\${b}\n`, /kernel has '\$\{b}'/],
    ['machines:\n  - kernel: "a\\nshell"\n', /kernel must be one line/],
    ['machines: {}\n', /^machines.yml: machines must be a list/],
    ['machine:\n  - boot: disk\n', 'machines.yml:1: unknown key machine'],
    ['machines:\n  - mac: "a\n', /^machines.yml:\d: the quote " is not closed/],
  ]
  for (const [text, message] of cases) t.throws(() => parse(text), { name: 'UserError', message }, text)
  t.end()
})

t.test('MAC addresses as labels and switches print them', t => {
  const forms = ['525400123456', '5254.0012.3456', '5254-0012-3456', '525400-123456', '52 54 00 12 34 56']
  for (const form of forms) t.equal(parse(`machines:\n  - mac: ${form}\n`)[0]!.mac, ONE, form)
  t.equal(readMac('00E04C68ABCD'), '00-e0-4c-68-ab-cd')
  for (const form of ['52540012345', '52540012345g', '5254.0012-3456', '5254001234567'])
    t.equal(readMac(form), undefined, form)
  t.end()
})

t.test('harmless oddities are warnings, each given once', t => {
  const warnings = new Warnings()
  const text = `machines:
  - {mac: 525400000001, hostname: }
  - {mac: 525400000002, hostname: "", kernel: "a;b c#d BOOTIF=\${net0/mac:hexhyp}"}
  - {mac: 525400000003, vars: {mac: a, rack: , row: ""}}
  - {mac: 525400000003, uuid: ${UUID}, boot: disk, kernel: quiet}
  - {boot: install, disk: smallest}
`
  t.equal(parseMachines(text, 'm', warnings)[1]!.kernel, `a;b c#d BOOTIF=\${net0/mac:hexhyp}`)
  t.strictSame(warnings.lines(), [
    'warning: m:2: hostname has no value and is ignored (2 times)',
    `warning: m:3: kernel: iPXE replaces \${net0/mac:hexhyp} by its value`,
    'warning: m:4: vars is ignored without user_data',
    "warning: m:4: vars: mac is ignored, because {{mac}} is the machine's own",
    'warning: m:4: vars: rack has no value; write "" for an empty string',
    'warning: m:5: kernel is ignored with boot: disk',
    'warning: m:5: this entry is never used: the one in line 4 matches its machines first',
    'warning: m:6: this entry has no mac or uuid: EVERY other machine that starts from this network installs itself (disk: smallest)',
  ])
  t.end()
})
