// An app has one architecture, because a revision has one image for each service.

import { ARCHITECTURES, ARCHS, type Arch, archCalled, DEFAULT_ARCH } from '../../architecture.ts'
import { ARCH_KEY, archOfMachine, hasMetadata } from '../../fleet/architecture.ts'
import { platformOf } from '../images/image.ts'
import type { Context, Draft } from './draft.ts'
import { type Field, own } from './field.ts'

const PLATFORM = /^(?:linux\/)?([a-z0-9_]+)(?:\/(v\d))?$/
const PLATFORMS = ARCHS.map(platformOf).join(' or ')

/** `readPlatform` reads a service's `platform`. A higher variant needs instructions that a machine may lack. */
export function readPlatform(field: Field, draft: Draft): void {
  if (field.text() === 'linux') return
  const [, name, variant] = PLATFORM.exec(field.text()) ?? []
  const arch = archCalled(name)
  const isPlain = arch !== undefined && [undefined, ARCHITECTURES[arch].baseline].includes(variant)
  wishArch(isPlain ? arch : undefined, field, draft)
}

/** `wishArch` records that a key asks for an architecture, or refuses one that Orlop does not have. */
export function wishArch(arch: Arch | undefined, field: Field, { context }: Draft): void {
  if (arch === undefined) field.refuse(`the machines run only ${PLATFORMS}`, 'Use an image for that platform')
  else context.archWishes?.push({ arch, field })
}

/**
 * `settleArch` chooses the app's architecture: the one that the file names, else the only one that its services'
 * machines have, else the one that it runs on. Its units then keep to such machines.
 */
export function settleArch(context: Context, drafts: readonly Draft[]): Arch {
  const arch = requested(context) ?? placed(context, drafts)
  for (const draft of drafts) {
    // fleet keeps the units of an app that name no architecture on the default one, so their texts stay as they were.
    if (arch !== DEFAULT_ARCH) draft.metadata.push(`${ARCH_KEY}=${arch}`)
    const facts = own(context.input.images, draft.name)
    if (facts !== undefined && (facts.arch ?? DEFAULT_ARCH) !== arch)
      draft.field
        .get(draft.isBuilt ? 'build' : 'image')
        .refuse(
          `it is an image for ${platformOf(facts.arch)}`,
          `Use one for ${platformOf(arch)}, and a current fleetctl`,
        )
  }
  return arch
}

/** `kindsOf` returns the architectures of the machines that have this metadata. */
export function kindsOf({ input: { machines = [] } }: Context, pairs: readonly string[] = []): Arch[] {
  const kinds = machines.filter(({ metadata }) => hasMetadata(metadata, pairs)).map(archOfMachine)
  return ARCHS.filter(arch => kinds.includes(arch))
}

function requested(context: Context): Arch | undefined {
  const [first, ...others] = context.archWishes ?? []
  if (first === undefined) return undefined
  const { arch, field } = first
  others
    .find(other => other.arch !== arch)
    ?.field.refuse(
      `an app has one architecture, and ${field.place} asks for ${arch}`,
      'Split it into two apps',
    )
  const kinds = kindsOf(context)
  // Its machines may only be away.
  if (kinds.length > 0 && !kinds.includes(arch) && archOfRunning(context) !== arch)
    field.refuse(`the machines run only ${platformOf(kinds[0])}`, 'Use an image for that platform')
  return arch
}

function placed(context: Context, drafts: readonly Draft[]): Arch {
  const running = archOfRunning(context)
  if (running !== undefined) return running
  // A constraint that no machine meets has a refusal of its own.
  const each = drafts.map(({ metadata }) => kindsOf(context, metadata)).filter(kinds => kinds.length > 0)
  const common = kindsOf(context).filter(arch => each.every(kinds => kinds.includes(arch)))
  if (kindsOf(context).length > 1 && common.length !== 1)
    context.report.refuse(
      'services',
      `an app has one architecture, and its machines are ${kindsOf(context).join(' and ')}`,
      `Give a service the platform ${PLATFORMS}`,
    )
  return common[0] ?? DEFAULT_ARCH
}

function archOfRunning({ input: { running } }: Context): Arch | undefined {
  return running && (running.arch ?? DEFAULT_ARCH)
}
