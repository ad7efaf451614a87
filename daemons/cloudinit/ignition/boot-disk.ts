// Configurations for other systems resize, encrypt and reformat the root, and give /var a partition. STATE is both here.

import { ARCHITECTURES } from '#lib/architecture.ts'
import { whyNoArgument, whyNoArguments } from '#lib/kernel-arguments.ts'
import type { View } from '../cloudconfig/view.ts'
import {
  BOOT_DISK,
  devicesBelow,
  isRootEntry,
  partitionNames,
  volumeNames,
  whyNotOnBootDisk,
} from '../plan/devices.ts'
import { disksOf } from '../plan/mounts.ts'
import type { Origin, Step } from '../plan/plan.ts'
import { type Finding, findingOf } from '../plan/report.ts'

const ROOT_DEVICE = /^\/dev\/disk\/by-(part)?label\/(root|ROOT)$/

/** `bootSteps` compiles `kernel_arguments` and Butane's `boot_device`. */
export function bootSteps(config: View, findings: Finding[]): Step[] {
  const error = (message: string | undefined, origin: Origin) =>
    message === undefined || findings.push(findingOf('error', message, origin))
  const steps: Step[] = []
  const section = config.map('kernel_arguments')
  const words = (key: string) => {
    for (const { text, origin } of section.texts(key)) error(whyNoArgument(text), origin)
    return section.texts(key).map(({ text }) => text)
  }
  const change = { add: words('should_exist'), remove: words('should_not_exist') }
  error(whyNoArguments(change), section.origin)
  if (change.add.length + change.remove.length > 0)
    steps.push({ kind: 'kernel-arguments', ...change, origin: section.origin })
  const device = config.map('boot_device')
  const luks = device.map('luks')
  const layouts = Object.values(ARCHITECTURES).map(({ machine }) => machine)
  if (!layouts.includes(device.text('layout') ?? layouts[0]!))
    error(`layout must be ${layouts.join(' or ')}`, device.at('layout'))
  if ((luks.integer('threshold') ?? 1) > 1)
    error('threshold must be 1: the TPM is the only pin', luks.at('threshold'))
  if (luks.flag('tpm2') === true) steps.push({ kind: 'encrypted-state', origin: luks.origin })
  return steps
}

/** `withoutSystemVolumes` leaves out, with warnings, the entries that make a root or a /var. */
export function withoutSystemVolumes(steps: readonly Step[], findings: Finding[]): Step[] {
  const ignore = (what: string, { origin }: Step): [] => {
    findings.push(
      findingOf(
        'warning',
        `${what} is ignored: STATE holds /etc, /home and /var, and grows by itself`,
        origin,
      ),
    )
    return []
  }
  const ofVar = devicesOfVar(steps)
  const ofRoot = new Set(
    steps.flatMap(step => (step.kind === 'luks' && ROOT_DEVICE.test(step.device) ? volumeNames(step) : [])),
  )
  const kept = steps.flatMap((step): Step[] => {
    if (step.kind === 'unit') return step.name === 'var.mount' && ofVar.size > 0 ? [] : [step]
    if (step.kind === 'filesystem') {
      if (ofVar.has(step.device)) return ignore('the file system for /var', step)
      if (ofRoot.has(step.device)) return []
      return ROOT_DEVICE.test(step.device) && step.path === undefined
        ? ignore('the root file system', step)
        : [step]
    }
    if (step.kind === 'luks' && (ROOT_DEVICE.test(step.device) || ofVar.has(step.device))) {
      if (!step.tpm)
        findings.push(findingOf('error', 'not supported: STATE is encrypted only with tpm2', step.origin))
      return [{ kind: 'encrypted-state', origin: step.origin }]
    }
    if (step.kind !== 'partitions') return [step]
    const partitions = step.partitions.filter(
      one => !partitionNames(step.device, one).some(name => ofVar.has(name)),
    )
    if (step.device === BOOT_DISK) {
      if (partitions.some(isRootEntry)) ignore('the root partition', step)
      const why = whyNotOnBootDisk({ ...step, partitions })
      // An error would keep the keys from being installed. The step fails on the machine.
      if (why !== undefined) findings.push({ ...findingOf('warning', why, step.origin), isInvalid: true })
    }
    // A disk that was meant for /var alone is not wiped either.
    if (partitions.length === 0 && step.partitions.length > 0) return []
    const index = step.partitions.findIndex(one => !partitions.includes(one))
    if (index === -1 || step.device === BOOT_DISK) return [{ ...step, partitions }]
    const { format } = steps.filter(one => one.kind === 'filesystem').find(one => ofVar.has(one.device))!
    return [{ ...step, partitions, forVar: { index, entry: step.partitions[index]!, format } }]
  })
  findings.push(...movedRoots(kept))
  return kept
}

/** `movedRoots` reports file systems that nothing mounts here, and that other systems take for their root by the label. */
function movedRoots(steps: Step[]): Finding[] {
  const isRoot = (step: Step) => step.kind === 'filesystem' && /^(root|ROOT)$/.test(step.label ?? '')
  if (!steps.some(isRoot)) return []
  return disksOf({ steps }).flatMap(({ step, points }): Finding[] => {
    if (!isRoot(step) || points.length > 0) return []
    const why = devicesBelow(step.device, steps).some(name => /^\/dev\/(md|disk\/by-id\/md-)/.test(name))
      ? 'the boot disk cannot be mirrored; keep data on an array of storage.raid'
      : 'the root stays on the boot disk; give a data disk a path or another label'
    const message = `not supported: a root file system on ${step.device}: ${why}`
    // A machine that already runs with such a file must go on applying it.
    return [{ ...findingOf('warning', message, step.origin), isInvalid: true }]
  })
}

/** `devicesOfVar` returns the partition of the plan that is meant for /var, and the encrypted volume in it. */
function devicesOfVar(steps: readonly Step[]): Set<string> {
  const top = steps.filter(step => step.kind === 'filesystem').find(({ path }) => path === '/var')?.device
  if (top === undefined) return new Set()
  const luks = steps.filter(step => step.kind === 'luks').find(step => volumeNames(step).includes(top))
  const bottom = luks?.device ?? top
  const isMade = steps.some(
    step =>
      step.kind === 'partitions' &&
      step.partitions.some(one => partitionNames(step.device, one).includes(bottom)),
  )
  return new Set(isMade ? [top, bottom] : [])
}
