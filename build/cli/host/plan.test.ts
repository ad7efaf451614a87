// No command changes more than it shows. These tests walk the table of commands, so that a new one cannot forget that.

import { spawn, spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { patience } from '../../../test/lib/pace.ts'
import { madeUpSlot } from '../../../test/lib/release.ts'
import { root } from '../../place.ts'
import { openKeys } from '../../release/host/keeper.ts'
import { Passphrases } from '../../release/host/passphrase.ts'
import { publishChannels } from '../../release/host/publish.ts'
import { makeRelease, planRelease } from '../../release/host/release.ts'
import { identify, isRunning } from '../../vm/machine/host/identity.ts'
import { Terminal } from '../../vm/machine/host/terminal.ts'
import { formatRecord } from '../../vm/machine/record.ts'
import { parseCommandLine, refuseCautionKeptByNpm, UsageError } from '../command.ts'
import { COMMANDS } from './commands.ts'

t.setTimeout(patience(120_000))

const MAIN = ['--disable-warning=ExperimentalWarning', join(root, 'build/cli/main.ts')]

/** Each command or action that changes machines, with words for it and a part of its plan. */
const SAMPLES = {
  up: ['one two', 'This creates two.'],
  halt: ['--force', 'This powers off one without a clean shutdown'],
  reload: ['', 'This shuts down one.\nA start'],
  suspend: ['--to-disk', 'This saves one to disk.'],
  resume: ['one', 'This resumes one.'],
  destroy: ['--force', 'This powers off one, and DELETES ITS DISK.'],
  'network partition': ['one -- two', 'This splits the network into one | two.'],
  'network cut': ['one two', 'This cuts the link from one to two.'],
  'network slow': ['one two --delay 5', 'delay 5 ms'],
  'network heal': ['', 'This mends all links'],
  release: [
    '--version 2.0.0 --waves 1%,100%+1d',
    /signs release 2.0.0.\nChannel stable in \S+ then offers it: 1% since/,
  ],
  push: ['one', /^This installs 1.0.1 from \S+ on one/],
  'extension install': [
    'unheard-of --package htop',
    'This writes image/extensions/unheard-of.json.\nThis installs unheard-of on one.',
  ],
  'extension remove': ['tree', 'This stops tree on one'],
  channel: [
    '--revoke 1.0.0 --version 1.0.1 --critical',
    /\n {2}It offers 1.0.1: critical: all machines at once.\n {2}1.0.0 IS REVOKED FOR GOOD, in all channels.$/,
  ],
}
/** These need servers. The tests beside their code try their dry runs. */
const ON_SERVERS = {
  create: 'grow',
  add: 'grow',
  remove: 'remove',
  apply: 'apply',
  rekey: 'rekey',
  update: 'update',
}

const ROWS = COMMANDS.flatMap(command => {
  const { name, effect, actions = [] } = command
  if (typeof effect !== 'object') return [{ command, title: name, words: actions.slice(0, 1), effect }]
  return actions.map(action => ({
    command,
    title: `${name} ${action}`,
    words: [action],
    effect: effect[action],
  }))
})

const split = line => line.split(' ').filter(word => word !== '')

/** `parse` gives the flags before the action, so that they cannot be taken for another program's. */
function parse({ command, words }, flags) {
  const more = Array(Math.max(0, command.operands.min - words.length)).fill('one')
  return parseCommandLine(command, [...flags, ...words, ...more])
}

function isRefused(read) {
  try {
    read()
    return false
  } catch (error) {
    if (error instanceof UsageError) return true
    throw error
  }
}

function filesIn(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true }).map(entry => {
    const path = join(entry.parentPath, entry.name)
    return `${path} ${entry.isFile() && readFileSync(path, 'base64')}`
  })
}

/** `openHome` makes a machine whose QEMU is a process that only waits. */
async function openHome(t) {
  const home = t.testdir({ machines: { one: { 'disk.qcow2': 'data' } } })
  const places = {
    ORLOP_HOME: home,
    ORLOP_CACHE: `${home}/cache`,
    ORLOP_KEYS: `${home}/keys`,
    ORLOP_OUT: `${home}/out`,
  }
  useEnvironment(t, { ...process.env, ...places })
  const child = spawn('/bin/sh', ['-c', 'read -r line'], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  t.teardown(() => void child.kill('SIGKILL'))
  const qemu = await identify(child.pid)
  const shape = { memoryMiB: 1024, cpus: 1, firmware: 'bios', diskBus: 'virtio', networkCard: 'virtio' }
  const record = formatRecord({
    version: 1,
    name: 'one',
    ...shape,
    image: 'own',
    sshPort: 4022,
    process: qemu,
  })
  writeFileSync(join(home, 'machines/one/machine.json'), record)
  return { home, qemu }
}

async function addReleases(home) {
  const publisher = {
    out: `${home}/out/releases`,
    keyring: await openKeys(`${home}/keys`),
    passphrases: new Passphrases(),
  }
  for (const [at, version] of ['1.0.0', '1.0.1'].entries()) {
    mkdirSync(join(home, version))
    const slot = await madeUpSlot(join(home, version), { version, blocks: [at] })
    await makeRelease(await planRelease(publisher, { version }), slot, { progress: silent })
    await publishChannels(publisher, 'stable', { days: 7, add: [version] })
  }
}

async function orlop(line, how = 'run') {
  const [name, ...words] = split(line)
  const command = COMMANDS.find(one => one.name === name)
  const [lines, notes] = [[], []]
  const progress = { ...silent, note: text => notes.push(text) }
  const context = {
    root,
    out: process.env.ORLOP_OUT,
    print: text => lines.push(text),
    progress,
    signal: new AbortController().signal,
  }
  const result = await command[how](parseCommandLine(command, words), { ...context, interactive: false })
  return { result, text: lines.join('\n'), notes }
}

t.test('each command and action says what it does, and each that changes machines is tried here', async t => {
  t.strictSame(
    ROWS.filter(({ effect }) => !['reads', 'writes', 'plans', 'relays'].includes(effect)).map(
      ({ title }) => title,
    ),
    [],
  )
  const tried = [...Object.keys(SAMPLES), ...Object.keys(ON_SERVERS).map(action => `cluster ${action}`)]
  t.strictSame(ROWS.flatMap(({ effect, title }) => (effect === 'plans' ? title : [])).sort(), tried.sort())
  for (const [action, file] of Object.entries(ON_SERVERS))
    t.match(
      readFileSync(join(root, `build/cluster/host/${file}.test.ts`), 'utf8'),
      new RegExp(`proveSteps\\([^)]*['\`]${action}\\b`),
    )
})

t.test('--dry-run is honoured or refused, and never ignored', async t => {
  for (const row of ROWS) {
    const { command, title, effect } = row
    if (effect === 'plans') t.strictSame(parse(row, ['--dry-run', '--yes']).warnings, [], title)
    else if (effect !== 'reads' && !command.isVerbatim)
      t.equal(
        isRefused(() => parse(row, ['--dry-run'])),
        !['cache prune', 'cluster iso'].includes(title),
        title,
      )
    const kept = { npm_lifecycle_event: 'orlop', npm_config_dry_run: 'true' }
    t.equal(
      isRefused(() => refuseCautionKeptByNpm(command, { operands: row.words }, kept)),
      effect !== 'reads',
      `${title}, by npm`,
    )
  }
})

t.test(
  "another action's flag is refused only if it asks for caution, and the action changes machines",
  async t => {
    const verdict = line => {
      const [name, ...words] = split(line)
      const read = () =>
        parseCommandLine(
          COMMANDS.find(one => one.name === name),
          words,
        )
      return isRefused(read) ? 'refused' : read().warnings.length
    }
    const cases = {
      'cluster apply --back': 'refused',
      'cluster update --way-back 5': 'refused',
      'cluster --dry-run fleetctl undeploy shop': 'refused',
      'network partition one -- two --dry-run': 'refused',
      'cluster fleetctl deploy --dry-run': 0,
      'cluster status --dry-run': 0,
      'cache --dry-run': 0,
      'cluster status --back --yes': 2,
      'cluster add root@host --quick --locked': 2,
      'cluster update --json': 1,
      'extension build tree --machine one': 1,
    }
    t.strictSame(Object.fromEntries(Object.keys(cases).map(line => [line, verdict(line)])), cases)
    for (const [name, variable] of [
      ['channel', 'show'],
      ['release', 'rehearse'],
      ['release', 'waves'],
      ['cluster', 'cluster'],
    ]) {
      const command = COMMANDS.find(one => one.name === name)
      const read = value => () =>
        refuseCautionKeptByNpm(
          command,
          { operands: ['update'] },
          { npm_lifecycle_event: 'orlop', [`npm_config_${variable}`]: value },
        )
      t.strictSame([isRefused(read('true')), isRefused(read(''))], [true, false], variable)
    }
  },
)

t.test('a dry run prints the plan, and changes nothing', async t => {
  const { home, qemu } = await openHome(t)
  let before = filesIn(home)
  t.match(
    (await orlop('release --dry-run')).text,
    /^This creates development keys.*a trial release.*are deleted.$/s,
  )
  t.strictSame(filesIn(home), before, 'it makes no keys')
  await addReleases(home)
  before = filesIn(home)
  for (const [title, [words, plan]] of Object.entries(SAMPLES)) {
    const { result, text } = await orlop(`${title} --dry-run --yes ${words}`)
    t.match({ result, text }, { result: 0, text: plan }, title)
    t.strictSame([filesIn(home), await isRunning(qemu)], [before, true], 'all is as it was')
  }
  t.strictSame(JSON.parse((await orlop('up one --dry-run --json')).text), { plan: [] })
  await t.rejects(orlop('release --dry-run --version 0.9.0'), /lower than 1.0.1/)
  await t.rejects(orlop('release --dry-run --extension tre'), { hint: "did you mean 'tree'?" })
  await t.rejects(orlop('release --no-channel --waves 1%,100%+1d'), /--waves has no effect/)
  await t.rejects(orlop('channel --dry-run --add 3.0.0'), /not in the folder/)
  const asks = async line => (await orlop(line, 'plan')).result.asks
  for (const line of [
    'destroy',
    'channel --remove 1.0.0',
    'release --version 2.0.0',
    'release --publish web:/srv',
  ])
    t.equal(await asks(line), true, line)
  for (const line of ['destroy --force', 'channel --all', 'channel --show', 'release', 'up'])
    t.equal(await asks(line), false, line)
})

t.test('a script is not asked, and its results stay alone on stdout', async t => {
  await openHome(t)
  t.strictSame(await orlop('destroy'), {
    result: 0,
    text: 'Machine one is gone.',
    notes: ['This powers off one, and DELETES ITS DISK.'],
  })
})

t.test('the program asks at a terminal, and stops if npm has kept --dry-run', async t => {
  const { home } = await openHome(t)
  const env = { ...process.env, npm_lifecycle_event: 'orlop', npm_config_dry_run: 'true' }
  t.equal(spawnSync(process.execPath, [...MAIN, 'destroy'], { env }).status, 2)
  const type = async (answer, ...flags) => {
    const terminal = Terminal.spawn({
      file: process.execPath,
      args: [...MAIN, 'destroy', '--quiet', ...flags],
      env: process.env,
    })
    terminal.onData(data => data.endsWith('to go on: ') && terminal.write(`${answer}\r`))
    return [
      await terminal.ended,
      terminal.text.includes('DELETES'),
      existsSync(join(home, 'machines/one/disk.qcow2')),
    ]
  }
  t.strictSame(await type('no'), [1, true, true])
  t.strictSame(await type('no', '--yes'), [0, false, false])
})

t.test('through ssh itself, `cluster update --back --dry-run` only reads', async t => {
  const identity = '{"format":1,"id":"0123456789abcdef","name":"core-01","network":{}}'
  // It plays one machine, and opens no connection.
  const ssh = `#!/bin/sh
case " $* " in *' -G '*) exec printf 'hostname 203.0.113.11\\nport 22\\n' ;; *' -O '*) exit ;; esac
read -r size; script=$(head -c "$size"); echo orlop-script-begins
case $script in
  *'read -r mark'*) printf 'mark\\nmark identity\\n%s\\nmark version\\n1.0.1' '${identity}' ;;
  *'-X GET'*) echo '{"releases":[{"version":"1.0.1"},{"version":"1.0.0"}]}' ;;
  *) echo "$script" >> changes; exit 1 ;;
esac`
  const machine = `{ssh: root@203.0.113.11, address: 203.0.113.11, disks: [{size: 1}], machine-id: ${'a'.repeat(32)}}`
  const settings = `format: 1\nid: 0123456789abcdef\nvariant: default\nextensions: []\nbuilder: cluster\nupdate-server: core-01\nwindow: any\nmachines:\n  core-01: ${machine}\n`
  const cwd = t.testdir({ bin: { ssh }, cluster: { 'cluster.yml': settings } })
  chmodSync(join(cwd, 'bin/ssh'), 0o755)
  const before = filesIn(cwd)
  const env = { ...process.env, PATH: `${cwd}/bin:${process.env.PATH}`, HOME: cwd }
  const words = [...MAIN, ...split('cluster update --back --now --dry-run --quiet')]
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { cwd, env, encoding: 'utf8' })
  t.strictSame(
    [status, stderr, stdout.split('\n')[1], filesIn(cwd)],
    [0, '', 'The machines GO BACK to 1.0.0.', before],
  )
})
