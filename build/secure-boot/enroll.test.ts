// The image's `enroll-secure-boot`, run against a folder in place of efivarfs.

import { spawnSync } from 'node:child_process'
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { VARIABLES } from './variable.ts'

const SCRIPT = readFileSync(
  new URL('../../image/overlay/usr/bin/enroll-secure-boot', import.meta.url),
  'utf8',
)
const ATTRIBUTES = '\x27\0\0\0'
/** A time, and a signature of seven bytes. */
const HEADER = `${'t'.repeat(16)}\x07\0\0\0sig`
const OWN = {
  db: `${ATTRIBUTES}${HEADER}db`,
  KEK: `${ATTRIBUTES}${HEADER}KEK`,
  PK: `${ATTRIBUTES}${HEADER}PK`,
}
const DEFAULTS = { dbDefault: '\x06\0\0\0vendor', dbxDefault: '\x06\0\0\0revoked' }

/** As in efivarfs, a variable that exists cannot be written until its flag is cleared. */
const PROGRAMS = {
  id: 'echo 0',
  'systemd-detect-virt': '[ "$MACHINE" = virtual ]',
  // It fails unless the lock of the ESP is held.
  mount: '! flock --nonblock esp.lock true && cp -r keys "$6"',
  umount: 'rm -r "$1/keys"',
  chattr: '[ "$1" = -i ] && touch "mutable-$(basename "$2")"',
  dd: `file=\${2#of=}; name=$(basename "$file")
    case $name in "$REFUSED"-*) exit 1 ;; "$LOST"-*) : > "$file"; exit ;; esac
    [ ! -e "$file" ] || [ -e "mutable-$name" ] && PATH=\${PATH#*:} exec dd "$@"`,
}

interface Outcome {
  status: number | null
  said: string
  /** The variables that hold keys, by their names. */
  keys: Record<string, string>
}

function enroll(
  t: Test,
  words: string[],
  env: NodeJS.ProcessEnv,
  before: Record<string, string> = {},
): Outcome {
  const variables = Object.entries({ SetupMode: '\x06\0\0\0\x01', ...before })
  const cwd = t.testdir({
    bin: Object.fromEntries(Object.entries(PROGRAMS).map(([name, text]) => [name, `#!/bin/sh\n${text}\n`])),
    keys: Object.fromEntries(Object.keys(OWN).map(name => [`${name}.auth`, HEADER + name])),
    efivars: Object.fromEntries(
      variables.map(([name, text]) => [`${name}-${/^dbx?$/.test(name) ? VARIABLES.db : VARIABLES.PK}`, text]),
    ),
  })
  for (const name of Object.keys(PROGRAMS)) chmodSync(join(cwd, 'bin', name), 0o755)
  const script = SCRIPT.replace(/^variables=.*$/m, 'variables=efivars').replaceAll('/run/orlop/', '')
  writeFileSync(join(cwd, 'enroll'), script)
  const { status, stdout, stderr } = spawnSync('sh', ['enroll', ...words], {
    cwd,
    env: { PATH: `${cwd}/bin:${process.env.PATH}`, TMPDIR: cwd, ...env },
    encoding: 'utf8',
  })
  const keys = readdirSync(join(cwd, 'efivars'))
    .filter(file => /^(?:dbx?|KEK|PK)-/.test(file))
    .map(file => [file.split('-')[0], readFileSync(join(cwd, 'efivars', file), 'latin1')])
  return { status, said: stdout + stderr, keys: Object.fromEntries(keys) }
}

t.test('a virtual machine gets the keys of the owner alone, also over keys that were left', t => {
  const { status, said, keys } = enroll(t, [], { MACHINE: 'virtual' }, { ...DEFAULTS, db: 'old', KEK: 'old' })
  t.strictSame([status, keys], [0, OWN])
  t.match(said, /and nothing else\.\nRestart, and check: .*\n +od .*SecureBoot-8be4df61/)
  t.end()
})

t.test('real hardware needs a choice', t => {
  const refused = enroll(t, [], {}, DEFAULTS)
  t.strictSame([refused.status, refused.keys], [1, {}])
  t.match(refused.said, /^enroll-secure-boot: this is real hardware.*--keep-firmware-keys.*\n$/)
  t.strictSame(enroll(t, ['--only-my-keys'], {}, DEFAULTS).keys, OWN)
  const kept = { ...OWN, db: `${OWN.db}vendor`, dbx: `${ATTRIBUTES}${HEADER}revoked` }
  t.strictSame(enroll(t, ['--keep-firmware-keys'], {}, DEFAULTS).keys, kept)
  t.equal(enroll(t, ['--keep-firmware-keys'], {}, { ...DEFAULTS, dbx: 'newer' }).keys.dbx, 'newer')
  t.end()
})

t.test('after a failure the firmware is still in setup mode', t => {
  const keep = ['--keep-firmware-keys']
  const cases: [outcome: Outcome, status: number, said: RegExp][] = [
    [enroll(t, keep, {}), 1, /does not show its factory keys/],
    [enroll(t, keep, { REFUSED: 'db' }, DEFAULTS), 1, /refuses db,/],
    [enroll(t, keep, { REFUSED: 'KEK' }, DEFAULTS), 1, /refuses KEK,/],
    [enroll(t, keep, { LOST: 'db' }, DEFAULTS), 1, /did not keep its factory keys/],
    [enroll(t, keep, {}, { SetupMode: '\x06\0\0\0\0' }), 1, /has keys already/],
    [enroll(t, [...keep, '--only-my-keys'], {}), 2, /exclude each other/],
    [enroll(t, ['--keep'], { MACHINE: 'virtual' }), 2, /unknown argument '--keep'/],
  ]
  for (const [{ status, said, keys }, expected, pattern] of cases) {
    t.strictSame([status, keys.PK], [expected, undefined], said)
    t.match(said, pattern)
  }
  t.end()
})
