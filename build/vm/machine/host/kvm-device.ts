import { existsSync } from 'node:fs'
import { open, readFile, stat } from 'node:fs/promises'
import { errorCode } from '#lib/errors.ts'
import { adviseOnDevice, type KvmProblem } from '../kvm.ts'

const DEVICE = '/dev/kvm'
const GROUP_READ_WRITE = 0o060

/** Says why this user cannot open /dev/kvm; undefined when it opens. */
export async function deviceProblem(): Promise<KvmProblem | undefined> {
  try {
    // A container may forbid a device whose mode allows it, so the device is really opened.
    await (await open(DEVICE, 'r+')).close()
    return undefined
  } catch (error) {
    return adviseOnDevice({
      code: errorCode(error) ?? 'EIO',
      cpuFlags: /^flags\s*: (.*)$/m.exec(await read('/proc/cpuinfo'))?.[1]?.split(' ') ?? [],
      isWsl: /microsoft/i.test(await read('/proc/sys/kernel/osrelease')),
      isContainer: existsSync('/.dockerenv') || existsSync('/run/.containerenv'),
      group: await deviceGroup(),
    })
  }
}

async function deviceGroup(): Promise<string | undefined> {
  const info = await stat(DEVICE).catch(() => undefined)
  if (info === undefined || info.gid === 0 || (info.mode & GROUP_READ_WRITE) !== GROUP_READ_WRITE)
    return undefined
  const groups = (await read('/etc/group')).split('\n').map(line => line.split(':'))
  return groups.find(fields => fields[2] === String(info.gid))?.[0]
}

/** These files only refine the advice, so any error reads as empty. */
function read(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '')
}
