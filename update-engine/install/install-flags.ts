import { posix } from 'node:path'
import { FlagError, type FlagSpec, parseFlags } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { whyNoArgument } from '#lib/kernel-arguments.ts'

/** Stands for the smallest suitable disk. */
export const SMALLEST = 'smallest'

export interface Settings {
  /** Path of the disk, or `smallest`. */
  disk: string
  /** Path or address of the configuration; undefined: the machine gets none. */
  config: string | undefined
  /** Folder of the files on a server. */
  base: string | undefined
  /** A file that is here already, in place of one that is fetched. */
  file: string | undefined
  /** The version to install; undefined means the running one. */
  version: string | undefined
  /** Copies this system's networkd files to the disk. */
  copiesNetwork: boolean
  overwrites: boolean
  /** Files and folders in this system's /etc that the disk gets too. */
  keeps?: readonly string[]
  /** Words for the installed system's command line, besides those of the configuration. */
  kernelArguments?: readonly string[]
  /** Encrypts STATE even if the configuration does not ask for it. */
  encrypts?: true
  isPlanOnly: boolean
  json: boolean
  verbose: boolean
  /** The URL to notify once the system is on the disk. */
  report: string | undefined
  restarts: boolean
}

const FLAGS: readonly FlagSpec[] = [
  {
    names: ['d'],
    type: 'string',
    placeholder: 'DISK',
    usage: 'the disk, such as /dev/sda; smallest: the smallest suitable one',
  },
  { names: ['c'], type: 'string', placeholder: 'FILE', usage: 'its configuration: a file or a URL' },
  { names: ['i'], type: 'string', placeholder: 'FILE', usage: 'the same as -c, for Ignition configs' },
  {
    names: ['b'],
    type: 'string',
    placeholder: 'URL',
    usage: 'folder of orlop-VERSION.install.zst (default: the disc, or orlop.files= of the kernel)',
  },
  { names: ['f'], type: 'string', placeholder: 'FILE', usage: 'a local copy of that file' },
  {
    names: ['V'],
    type: 'string',
    placeholder: 'VERSION',
    usage: 'fails unless this version is running',
  },
  { names: ['n'], type: 'bool', usage: 'copies the files for networkd in /run/systemd/network' },
  {
    names: ['keep'],
    type: 'string',
    placeholder: 'PATH',
    isRepeatable: true,
    usage: 'copies this file or folder of /etc; repeatable',
  },
  {
    names: ['kernel-argument'],
    type: 'string',
    placeholder: 'WORD',
    isRepeatable: true,
    usage: "adds WORD to the kernel's command line; repeatable",
  },
  { names: ['y'], type: 'bool', usage: 'checks everything, shows what would be done, and exits' },
  { names: ['overwrite'], type: 'bool', usage: 'erases a disk that is not empty' },
  {
    names: ['encrypt'],
    type: 'string',
    placeholder: 'tpm2',
    usage: "encrypts STATE with this machine's TPM, and prints a recovery key",
  },
  { names: ['json'], type: 'bool', usage: 'prints one JSON object per line' },
  { names: ['v'], type: 'bool', usage: 'prints more details' },
  { names: ['s'], type: 'bool', usage: '', hidden: true },
  { names: ['unattended'], type: 'bool', usage: '', hidden: true },
  { names: ['help', 'h'], type: 'bool', usage: '', hidden: true },
]

const INTRODUCTION = `orlop-install: puts the system that runs from memory on a disk

usage: sudo orlop-install -d DISK [-c FILE] [flags]

   sudo orlop-install -d /dev/sda -c user-data -y      what it would do
   sudo orlop-install -d /dev/sda -c user-data         does it; then restart
   sudo orlop-install -d smallest -c http://10.0.0.2/user-data

Everything is checked before the first write. The partition table comes last: a disk whose installation was
interrupted does not boot. coreos-install is the same program.

flags:
`

/** The text of `--help`. */
export function helpText(): string {
  return `${INTRODUCTION}${describeFlags(FLAGS).join('\n')}\n`
}

/**
 * Reads the command line.
 *
 * @param kernel the kernel parameters, which configure an unattended installation
 * @returns undefined when help is asked for
 * @throws FlagError
 */
export function readSettings(
  words: readonly string[],
  kernel: KernelWords,
  warn: (line: string) => void = () => undefined,
): Settings | undefined {
  const { flags, rest } = parseFlags(FLAGS, words)
  if (flags.on('help')) return undefined
  for (const line of flags.overridden()) warn(line)
  if (rest.length > 0) throw new FlagError(`unexpected argument '${rest[0]}'; name the disk with -d`)
  if (flags.text('c') !== '' && flags.text('i') !== '') throw new FlagError('-c and -i cannot be combined')
  if (flags.text('b') !== '' && flags.text('f') !== '') throw new FlagError('-b and -f cannot be combined')
  const encrypts = flags.given('encrypt')
  if (encrypts && flags.text('encrypt') !== 'tpm2')
    throw new FlagError(`--encrypt must be tpm2, not '${flags.text('encrypt')}'`)
  const [keeps, kernelArguments] = [
    flags.all('keep').map(path => posix.normalize(path)),
    flags.all('kernel-argument'),
  ]
  const outside = keeps.find(path => !/^\/etc\/./.test(path))
  if (outside !== undefined) throw new FlagError(`--keep takes a path below /etc, not '${outside}'`)
  const [invalid] = kernelArguments.flatMap(word => whyNoArgument(word) ?? [])
  if (invalid !== undefined) throw new FlagError(invalid)
  const unattended = flags.on('unattended')
  const disk = (unattended ? kernel.disk : flags.text('d')) || (flags.on('s') ? SMALLEST : '')
  if (disk === '') throw new FlagError('-d is missing: which disk?')
  return {
    disk: disk === SMALLEST || disk.startsWith('/') ? disk : `/dev/${disk}`,
    config: (unattended ? kernel.config : flags.text('c') || flags.text('i')) || undefined,
    base: flags.text('b') || kernel.files,
    file: flags.text('f') || undefined,
    version: flags.text('V') || undefined,
    copiesNetwork: flags.on('n'),
    overwrites: flags.on('overwrite') || (unattended && kernel.overwrites),
    ...(encrypts && { encrypts }),
    ...(keeps.length > 0 && { keeps }),
    ...(kernelArguments.length > 0 && { kernelArguments }),
    isPlanOnly: flags.on('y'),
    json: flags.on('json'),
    verbose: flags.on('v'),
    report: kernel.report,
    restarts: unattended,
  }
}

export interface KernelWords {
  /** `coreos.inst.install_dev=`: the disk of an unattended installation. */
  disk: string | undefined
  /** `coreos.inst.user_data_url=`, or `ignition_url` in its place. */
  config: string | undefined
  /** `orlop.files=`: where the kernel came from. */
  files: string | undefined
  /**
   * `orlop.installed=`: the URL to notify of an installation, so that a boot server lets the machine start from its
   * disk.
   */
  report: string | undefined
  /** `orlop.overwrite`: as `--overwrite`. */
  overwrites: boolean
}

/** Parses the installation settings. The last value of a repeated parameter wins. */
export function readKernelWords(commandLine: string): KernelWords {
  const words = commandLine.trim().split(/\s+/)
  const value = (name: string) =>
    words.findLast(word => word.startsWith(`${name}=`))?.slice(name.length + 1) || undefined
  return {
    disk: value('coreos.inst.install_dev'),
    config: value('coreos.inst.user_data_url') ?? value('coreos.inst.ignition_url'),
    files: value('orlop.files'),
    report: value('orlop.installed'),
    overwrites: words.includes('orlop.overwrite'),
  }
}
