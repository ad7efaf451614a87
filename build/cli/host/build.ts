import { resolve } from 'node:path'
import { Cache } from '../../cache/host/cache.ts'
import { FORMATS, type Format, KITS, type Kit, parseFormat } from '../../formats/host/formats.ts'
import { BOOT_KITS, buildOutputs, type Outputs } from '../../formats/host/outputs.ts'
import { readUserData, type UserData } from '../../formats/host/user-data.ts'
import { readOwner } from '../../secure-boot/host/keys.ts'
import type { Owner } from '../../secure-boot/owner.ts'
import { unlessAborted } from '../../vm/machine/host/deadline.ts'
import { type Arguments, type CliContext, type Command, type Flag, UsageError } from '../command.ts'
import { formatBytes } from '../terminal.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { findPassphrases, KEY_FLAGS } from './operator.ts'

export const VERSION_FLAG = {
  type: 'string',
  value: 'X.Y.Z',
  help: 'version of the image (default: 0.1.0)',
} as const

export const VARIANT_FLAG = {
  type: 'string',
  value: 'NAME',
  help: 'build image/variants/NAME.json (default: the full image)',
} as const

export const OWNER_FLAGS: Record<string, Flag> = {
  'secure-boot': {
    type: 'string',
    value: 'DIR',
    help: 'sign the boot files with your own Secure Boot keys in DIR',
  },
  'passphrase-file': KEY_FLAGS['passphrase-file']!,
}

/** Why a format takes no --user-data, and what to use instead. */
const WITHOUT_USER_DATA: Partial<Record<Format | Kit, [reason: string, instead: string]>> = {
  pxe: [
    'has no disk to hold it',
    'serve it with `orlop pxe --machines FILE`, or boot with cloud-config-url=URL',
  ],
  iso: ['has no disk to hold it', 'give it to `sudo orlop-install -d DISK -c FILE` on the machine'],
  vagrant: ['gets its configuration from Vagrant', 'save it as user-data beside the Vagrantfile'],
}

/** Reads the owner whose keys sign the boot files. Returns undefined if none is given. @throws UserError */
export async function ownerOf(parsed: Arguments): Promise<Owner | undefined> {
  const folder = parsed.text('secure-boot')
  return folder === undefined ? undefined : await readOwner(resolve(folder), await findPassphrases(parsed))
}

export const buildCommand: Command = {
  name: 'build',
  summary: 'build the image',
  usage: `[--version X.Y.Z] [--arch NAME] [--variant NAME] [--format ${[...FORMATS, ...KITS].join('|')}]... [--user-data FILE] [--encrypt-state] [--quick] [--both-slots] [--json]`,
  flags: {
    version: VERSION_FLAG,
    arch: ARCH_FLAG,
    variant: {
      ...VARIANT_FLAG,
      help: 'build image/variants/NAME.json (default: the full image, `default`; metal for pxe and iso)',
    },
    format: {
      type: 'string',
      short: 'f',
      value: 'LIST',
      help: 'formats to write besides raw; repeatable or comma-separated',
      isList: true,
      choices: [...FORMATS, ...KITS],
      default: 'raw',
    },
    'user-data': {
      type: 'string',
      value: 'FILE',
      help: 'embed a cloud-config, Ignition, Butane or script; the images go to out/configured',
    },
    'encrypt-state': { type: 'boolean', help: 'each machine encrypts STATE with its TPM at the first boot' },
    'no-agent': {
      type: 'boolean',
      help: 'leave the guest agent out of the qcow2 (qemu-agent) and the OVA (vmware)',
    },
    url: {
      type: 'string',
      value: 'BASE',
      help: 'base URL that Vagrant downloads the boxes from (default: the local folder)',
    },
    ...OWNER_FLAGS,
    quick: {
      type: 'boolean',
      help: 'compress faster, as `up` does; the image is larger and not for release',
    },
    'both-slots': { type: 'boolean', help: 'also fill slot B, to test the fallback' },
    json: { type: 'boolean', help: 'print paths, sizes and hashes as JSON' },
  },
  operands: { min: 0, max: 0 },
  examples: [
    ['npm run build', 'builds out/orlop-VERSION.raw, a sparse raw disk image'],
    ['npm run orlop -- build --quick', 'builds the image that `up` uses, without starting a machine'],
    ['npm run orlop -- build --format qcow2,vmdk', 'also writes disks for QEMU and for VirtualBox or VMware'],
    ['npm run orlop -- build --format qcow2 --user-data cluster.yml', 'embeds the configuration'],
    ['npm run orlop -- build --format ova', 'an appliance to import into VirtualBox or VMware'],
    ['npm run orlop -- build --format vagrant', 'Vagrant boxes and a folder for `vagrant up`'],
    [
      'npm run orlop -- build --arch arm64',
      'builds out/orlop-VERSION-arm64.raw, for arm64 machines with UEFI',
    ],
    ['npm run orlop -- build --variant minimal', 'a smaller image: containerd without Docker'],
    [
      'npm run orlop -- build --secure-boot ~/.config/orlop/keys/secure-boot',
      'for machines that trust only your Secure Boot keys',
    ],
    ['npm run orlop -- build --format pxe', 'kernel and initrd for machines without a disk'],
    ['npm run orlop -- build --format iso', 'a live and installer image for a CD or USB stick'],
  ],
  async run(parsed, context) {
    const formats = parsed.text('format')!.split(',').map(parseFormat)
    const result = await build(parsed, context, formats)
    if (parsed.set('json')) context.print(JSON.stringify(result))
    else printResult(result, context)
    return 0
  },
}

async function build(
  parsed: Arguments,
  context: CliContext,
  formats: readonly (Format | Kit)[],
): Promise<Outputs> {
  // The boot files of these kits are signed by third parties.
  const foreign = BOOT_KITS.find(kit => formats.includes(kit))
  if (foreign !== undefined && parsed.text('secure-boot') !== undefined)
    throw new UsageError(
      `build: --format ${foreign} uses boot files that Microsoft and Debian have signed`,
      'leave --secure-boot out, and install from it with Secure Boot off',
    )
  const url = boxUrl(parsed.text('url'), formats.includes('vagrant'))
  const userData = await userDataOf(parsed, context, formats)
  const encryptsState = parsed.set('encrypt-state') || userData?.encryptsState === true
  if (encryptsState && foreign !== undefined)
    throw new UsageError(
      `build: --encrypt-state cannot be used with --format ${foreign}, which has no STATE`,
      'install with `sudo orlop-install -d DISK --encrypt tpm2`',
    )
  if (encryptsState && formats.includes('vagrant'))
    throw new UsageError(
      'build: --encrypt-state cannot be used with --format vagrant, whose machines have no TPM',
      'use another format',
    )
  return await buildOutputs({
    root: context.root,
    arch: archOption(parsed),
    userData,
    encryptsState,
    withoutAgent: parsed.set('no-agent'),
    owner: await ownerOf(parsed),
    cache: await Cache.open(),
    out: context.out,
    progress: context.progress,
    signal: context.signal,
    formats,
    quick: parsed.set('quick'),
    bothSlots: parsed.set('both-slots'),
    version: parsed.text('version'),
    variant: parsed.text('variant'),
    boxUrl: url,
  })
}

/** @throws UserError when a format cannot hold user data, or the file is invalid */
async function userDataOf(
  parsed: Arguments,
  { progress, signal }: CliContext,
  formats: readonly (Format | Kit)[],
): Promise<UserData | undefined> {
  const path = parsed.text('user-data')
  if (path === undefined) return undefined
  for (const format of formats) {
    const [reason, instead] = WITHOUT_USER_DATA[format] ?? []
    if (reason !== undefined)
      throw new UsageError(
        `build: --user-data cannot be used with --format ${format}, which ${reason}`,
        instead,
      )
  }
  return await unlessAborted(
    readUserData(path, line => progress.note(line)),
    signal,
  )
}

/** @throws UsageError when Vagrant could not fetch from the URL, or there will be no boxes */
function boxUrl(text: string | undefined, hasBoxes: boolean): string | undefined {
  if (text === undefined) return undefined
  if (!hasBoxes) throw new UsageError('build: --url applies only to Vagrant boxes', 'add --format vagrant')
  if (/^(https?|file):\/\//.test(text) && URL.canParse(text)) return text
  throw new UsageError(
    `build: --url must be an http, https or file URL, not '${text}'`,
    'for example https://boxes.example.org/orlop',
  )
}

function printResult(result: Outputs, context: CliContext): void {
  for (const path of [...Object.values(result.images), ...Object.values(result.kits).flat()])
    context.print(path)
  const { version, bootSystem } = result
  context.print(result.sbom)
  if (bootSystem !== undefined) {
    context.print(bootSystem.sbom)
    const kits = BOOT_KITS.filter(kit => kit in result.kits).join(' and ')
    context.print(`${kits}: variant ${bootSystem.variant}, ${describeSystem(bootSystem)}`)
  }
  context.print(`version ${version}, ${describeSystem(result)}`)
}

function describeSystem({ sizes, rootHash }: Pick<Outputs, 'sizes' | 'rootHash'>): string {
  const { root, kernel, initrd } = sizes
  const parts = `root ${formatBytes(root)}, kernel ${formatBytes(kernel)}, initrd ${formatBytes(initrd)}`
  return `${parts}, root hash ${rootHash}`
}
