import t from 'tap'
import { readKernelWords, readSettings } from './install-flags.ts'

const nothing = readKernelWords('quiet')

t.test('options that people know, and ours', async t => {
  const settings = readSettings(['-d', 'sda', '-c', 'user-data', '-y', '--overwrite'], nothing)
  t.match(settings, {
    disk: '/dev/sda',
    config: 'user-data',
    isPlanOnly: true,
    overwrites: true,
    restarts: false,
  })
  t.match(readSettings(['-s', '-i', 'a.ign'], nothing), { disk: 'smallest', config: 'a.ign' })
  t.equal(readSettings(['-h'], nothing), undefined)
  const warnings = []
  readSettings(['-d', 'sda', '-d', 'sdb'], nothing, line => warnings.push(line))
  t.strictSame(warnings, ['-d is given more than once; the last value is used'])
  for (const [words, message] of [
    [[], '-d is missing'],
    [['-d', 'sda', '-c', 'a', '-i', 'b'], '-c and -i cannot be combined'],
    [['-d', 'sda', '-b', 'http://a', '-f', 'b'], '-b and -f cannot be combined'],
    [['/dev/sda'], "unexpected argument '/dev/sda'"],
    [['-d', 'sda', '-C', 'stable'], 'not defined: -C'],
  ] as const)
    t.throws(() => readSettings(words, nothing), { name: 'FlagError', message: new RegExp(message) })
})

t.test("without a person the kernel's words count, and only then", async t => {
  const words = readKernelWords(
    'ro coreos.inst.install_dev=smallest coreos.inst.user_data_url=http://a/u?mac=1 orlop.files=http://a/files orlop.overwrite\n',
  )
  t.match(readSettings(['--unattended'], words), {
    disk: 'smallest',
    config: 'http://a/u?mac=1',
    base: 'http://a/files',
    overwrites: true,
    restarts: true,
  })
  t.match(readSettings(['-d', 'vda'], words), {
    disk: '/dev/vda',
    config: undefined,
    base: 'http://a/files',
    overwrites: false,
    restarts: false,
  })
  t.throws(() => readSettings(['--unattended'], nothing), /-d is missing/)
})
