import { spawnSync } from 'node:child_process'
import t from 'tap'
import { completionScript, SHELLS } from './completion.ts'
import { COMMANDS } from './host/commands.ts'

const scripts = Object.fromEntries(SHELLS.map(shell => [shell, completionScript(shell, COMMANDS)]))
const home = t.testdir({ ...scripts, machines: { 'core-01': {}, two: {} } })
const run = (shell: string, ...words: string[]) =>
  spawnSync(shell, words, {
    cwd: home,
    encoding: 'utf8',
    env: { PATH: process.env.PATH, HOME: home, ORLOP_HOME: home },
  })
const lacks = (shell: string) => (run(shell, '--version').error ? `this host has no ${shell}` : false)

const OFFERS = {
  ss: ['ssh', 'ssh-config'],
  'build --qui': ['--quick', '--quiet'],
  'up --firmware ': ['bios', 'uefi'],
  'build --format iso,v': ['iso,vagrant', 'iso,vhd', 'iso,vmdk'],
  'up --memory ': [],
  'destroy ': ['core-01', 'two'],
  'network par': ['partition'],
  'network cut c': ['core-01'],
  'help doc': ['doctor'],
  rest: ['restart', 'restore'],
  'restore shop --data': ['--data-only'],
  'logs --loc': ['--local'],
  'apps --q': [],
  'help rollb': ['rollback'],
}

const ASK = {
  bash: (line: string) =>
    `source ./bash; COMP_WORDS=(orlop ${line}''); COMP_CWORD=${line.split(' ').length}; _orlop; printf '%s\\n' "\${COMPREPLY[@]}"`,
  fish: (line: string) => `source ./fish; complete -C 'orlop ${line}' | string replace -r '\\t.*' ''`,
}

for (const [shell, ask] of Object.entries(ASK))
  t.test(`${shell} offers commands, flags, values and machines`, { skip: lacks(shell) }, async t => {
    // fish would otherwise build its own completions from manual pages, in the background.
    const words = shell === 'fish' ? ['--no-config', '-c'] : ['-c']
    for (const [line, expected] of Object.entries(OFFERS)) {
      const { stdout, stderr } = run(shell, ...words, ask(line))
      t.strictSame([stdout.split('\n').filter(Boolean).sort(), stderr], [expected, ''], line)
    }
  })

t.test('zsh reads its script, and gets the values of a flag', { skip: lacks('zsh') }, async t => {
  const stubs = 'compdef() { print -r -- "$@" }; _arguments() { print -rl -- "$@" }'
  const { stdout, stderr } = run(
    'zsh',
    '-fc',
    `${stubs}; source ./zsh; words=(orlop up ''); CURRENT=3; _orlop`,
  )
  t.equal(stderr, '')
  t.match(stdout, /^_orlop orlop\n/)
  t.match(stdout, /^--firmware=\[.*\]:KIND:\(bios uefi\)$/m)
})
