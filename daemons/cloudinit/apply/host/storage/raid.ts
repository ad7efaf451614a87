import { UserError } from '#lib/errors.ts'
import { volumeNames } from '../../../plan/devices.ts'
import type { RaidStep } from '../../../plan/plan.ts'
import { createWords, judgeArray, type Member, RAID_MEMBER } from '../../storage/raid.ts'
import { describeHeld } from '../../wipes.ts'
import { lstatIfThere } from '../files.ts'
import { locate } from '../machine.ts'
import { needDataDevice } from '../system-disk.ts'
import { type Block, type Decision, type Device, type Devices, Missing, needIdle } from './devices.ts'
import { must, needTool } from './tools.ts'

interface Found extends Member {
  device?: Device
  missing?: Missing
}

/** `examineRaid` decides whether an array is made, kept, or gets new members, and changes nothing. @throws UserError */
export async function examineRaid(step: RaidStep, devices: Devices): Promise<Decision> {
  const { target } = devices
  await needTool('mdadm', target)
  const members: Found[] = []
  for (const name of step.devices) members.push(await findMember(name, step, devices))
  const { own, fresh } = judgeArray(step, members)
  for (const { name, device } of fresh) {
    await needDataDevice(name, device!.node, target)
    needIdle(name, device!.block)
  }
  const names = volumeNames(step)
  const [path] = names
  const lost = fresh.flatMap(({ name, held }) =>
    held!.type ? [`DESTROYS the ${describeHeld(held!)} on ${name}`] : [],
  )
  const nodes = fresh.map(({ device }) => device!.node)
  const overwrite = async (failure: string, words: string[]) => {
    for (const { device, held } of fresh) if (held!.type !== undefined) await devices.erase(device!.block!)
    await must(target, failure, 'mdadm', words)
    await devices.settle()
  }
  const absent = members.filter(({ missing }) => missing !== undefined)
  if (own.length === 0) {
    if (absent[0] !== undefined) throw absent[0].missing
    if (!fresh.some(one => one.isGivenUp) && (await lstatIfThere(locate(target, path))) !== undefined)
      throw new UserError(`${path} exists on other devices`, 'list those, or choose another name')
    devices.promise(names, { node: path, held: {} })
    const write = async () => {
      await overwrite(`${path} cannot be made`, createWords(step, nodes))
      // The remains of an earlier array would show through.
      await must(target, `${path} cannot be wiped`, 'wipefs', ['--all', path])
    }
    return { effect: [...lost, 'makes the array'].join('; '), write }
  }
  const arrays = own.flatMap(({ device }) => device!.block?.children ?? [])
  const isRunning = arrays.some(({ size }) => size > 0)
  if (!isRunning) devices.promise(names, { node: path })
  const added = fresh.map(({ name }) => `adds ${name}`)
  return {
    effect: ['kept', ...absent.map(({ name }) => `${name} is missing`), ...lost, ...added].join('; '),
    open:
      isRunning || own.some(({ device }) => !device!.block)
        ? undefined
        : () => start(step, own, arrays[0], devices),
    write:
      fresh.length > 0
        ? () => overwrite(`${path} takes no new member`, [path, '--add', ...nodes])
        : undefined,
    record: async () => {
      for (const { name } of absent) target.warn?.(`${path} runs without ${name}, which is missing`)
    },
  }
}

async function findMember(name: string, step: RaidStep, devices: Devices): Promise<Found> {
  let device: Device
  try {
    device = await devices.find(name)
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    return { name, held: undefined, isGivenUp: false, missing: error }
  }
  devices.claim(name, device, step.origin)
  const member = { name, device, held: device.held ?? {}, isGivenUp: devices.givenUp.has(device.node) }
  if (member.held.type !== RAID_MEMBER || device.block === undefined) return member
  const words = ['--examine', '--export', device.node]
  const { stdout } = await must(devices.target, `${name} cannot be read`, 'mdadm', words)
  const value = (key: string) => new RegExp(`^MD_${key}=(.*)$`, 'm').exec(stdout)?.[1] ?? ''
  return { ...member, shape: { level: value('LEVEL'), active: Number(value('DEVICES')) } }
}

/** `start` runs an array that udev has not assembled, or for whose missing members it still waits. */
async function start(
  step: RaidStep,
  own: Found[],
  waiting: Block | undefined,
  devices: Devices,
): Promise<void> {
  const names = volumeNames(step)
  const nodes = own.map(({ device }) => device!.node)
  const words = waiting === undefined ? ['--assemble', '--run', names[0], ...nodes] : ['--run', waiting.kname]
  await must(devices.target, `${names[0]} cannot be started`, 'mdadm', words)
  await devices.settle()
  devices.forget(names)
}
