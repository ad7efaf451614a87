import { FlagError, type FlagSpec, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { readSourceFlags, SOURCE_FLAGS } from './source/flags.ts'
import type { Explicit } from './source/source.ts'

export type Mode = 'apply' | 'validate' | 'dry-run' | 'convert'

export interface Settings {
  mode: Mode
  /** The places that flags name. If empty, the program searches the machine's sources. */
  explicit: Explicit[]
  /** Read the configuration from standard input. */
  input: boolean
  /** The boot stage: before the network is up, or after. Undefined when run by hand. */
  boot: 'local' | 'network' | undefined
  convert: 'ignition' | 'butane' | undefined
  /** The folder whose files a Butane configuration may name. */
  filesFolder: string | undefined
  workspace: string
  sshKeyName: string
  /** Exit with 0 even after a failure. */
  ignoreFailure: boolean
  json: boolean
  /** Lines about words of the command line that have no effect. */
  warnings?: string[]
}

export type Call = { kind: 'run'; settings: Settings } | { kind: 'help' } | { kind: 'version' }

const FLAGS: readonly FlagSpec[] = [
  ...SOURCE_FLAGS,
  {
    names: ['validate'],
    type: 'bool',
    usage: 'reports problems by line; exits with 1 if there are any',
  },
  { names: ['dry-run'], type: 'bool', usage: 'prints what would be done' },
  { names: ['convert'], type: 'string', placeholder: 'LANGUAGE', usage: 'prints it as ignition or butane' },
  {
    names: ['files-dir'],
    type: 'string',
    placeholder: 'DIR',
    usage: 'folder of the files that a Butane configuration names (local:, trees:)',
  },
  { names: ['json'], type: 'bool', usage: 'prints reports and plans as JSON' },
  { names: ['boot'], type: 'string', usage: '', hidden: true },
  {
    names: ['workspace'],
    type: 'string',
    placeholder: 'DIR',
    default: '/var/lib/coreos-cloudinit',
    usage: 'directory for scripts and the record of applied configurations',
  },
  {
    names: ['ssh-key-name'],
    type: 'string',
    placeholder: 'NAME',
    default: 'coreos-cloudinit',
    usage: 'name of the SSH key set',
  },
  { names: ['ignore-failure'], type: 'bool', usage: 'exits with 0 even after a failure' },
  { names: ['version'], type: 'bool', usage: 'prints the version' },
  { names: ['help', 'h'], type: 'bool', usage: '', hidden: true },
]

const INTRODUCTION = `coreos-cloudinit: configures a machine by cloud-config, Ignition, Butane or a script

usage: coreos-cloudinit [flags] [FILE]

   coreos-cloudinit --validate user-data           checks it
   coreos-cloudinit --dry-run user-data            shows what it would do
   coreos-cloudinit --convert butane user-data     converts it to another format
   sudo coreos-cloudinit --from-file user-data     applies it

A machine applies its configuration at every boot. In the first three, FILE is short for --from-file FILE; - is
the standard input.

flags:
`

/** The text of `--help`. */
export function helpText(): string {
  return `${INTRODUCTION}${describeFlags(FLAGS).join('\n')}\n`
}

/**
 * Reads the command line.
 *
 * @throws FlagError
 */
export function readSettings(words: readonly string[]): Call {
  const { flags, rest } = parseFlags(FLAGS, words)
  if (flags.on('help')) return { kind: 'help' }
  if (flags.on('version')) return { kind: 'version' }
  const { explicit } = readSourceFlags(flags)
  const convert = flags.text('convert')
  if (convert !== '' && convert !== 'ignition' && convert !== 'butane')
    throw new FlagError(`-convert ${convert}: must be ignition or butane`)
  const boot = flags.text('boot')
  if (boot !== '' && boot !== 'local' && boot !== 'network')
    throw new FlagError(`-boot ${boot}: must be local or network`)
  const modes: Mode[] = []
  if (flags.on('validate')) modes.push('validate')
  if (flags.on('dry-run')) modes.push('dry-run')
  if (convert !== '') modes.push('convert')
  if (modes.length > 1) throw new FlagError(`-${modes[0]} and -${modes[1]}: only one at a time`)
  const mode = modes[0] ?? 'apply'
  const [file, ...more] = rest
  if (more.length > 0) throw new FlagError(`one FILE at a time, not also '${more[0]}'`)
  if (file !== undefined && mode === 'apply')
    throw new FlagError(`'${file}' is not a flag; to apply a file, use -from-file=${file}`)
  if (file !== undefined && file !== '-') explicit.push({ kind: 'file', argument: file })
  const settings: Settings = {
    mode,
    explicit,
    input: file === '-',
    boot: boot === '' ? undefined : boot,
    convert: convert === '' ? undefined : convert,
    filesFolder: flags.text('files-dir') || undefined,
    workspace: flags.text('workspace'),
    sshKeyName: flags.text('ssh-key-name'),
    ignoreFailure: flags.on('ignore-failure'),
    json: flags.on('json'),
    warnings: flags.overridden(),
  }
  return { kind: 'run', settings }
}
