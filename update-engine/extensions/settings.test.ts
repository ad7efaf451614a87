import t from 'tap'
import { NEED, probeOf } from './needs.ts'
import { sysctlPrefixes, wantedUnits } from './settings.ts'

t.test('the keys of a file of sysctl.d', async t => {
  const lines = [
    '# a = 1',
    ' ; b = 1',
    '',
    'vm.swappiness=1',
    ' -kernel/x = a=b',
    'net.ipv4.conf.en*.rp_filter = 2',
    '-net.skipped',
  ]
  t.strictSame(sysctlPrefixes(lines.join('\n')), ['vm.swappiness', 'kernel/x', 'net.ipv4.conf'])
})

t.test('only active targets pull units in', async t => {
  const shown = [
    'Requires=a.mount\nWants=b.service "var-c\\\\x2dd.mount"\nActiveState=active',
    'Requires=\nWants=emergency.service\nActiveState=inactive',
    'Requires=\nWants=\nActiveState=active\n',
  ]
  t.strictSame([...wantedUnits(shown.join('\n\n'))], ['a.mount', 'b.service', 'var-c\\x2dd.mount'])
})

t.test('a need is one plain name, since it goes into a shell command', async t => {
  t.equal(probeOf('program docker'), 'command -v docker')
  t.strictSame(
    ['module iscsi_tcp', 'program a;b', 'program -v', 'program a b', 'program a\n', 'file a'].filter(need =>
      NEED.test(need),
    ),
    ['module iscsi_tcp'],
  )
})
