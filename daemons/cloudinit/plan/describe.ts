import { signedWords } from '#lib/kernel-arguments.ts'
import { counted } from '#lib/text/words.ts'
import { isSecret } from '#lib/update-conf/keys.ts'
import { hideSecrets, isMeshFile } from './mesh.ts'
import type { Content, Ownership, Step } from './plan.ts'

/** `describeStep` describes a step in one line, for dry runs and logs. */
export function describeStep(step: Step): string {
  switch (step.kind) {
    case 'hostname':
      return `hostname ${step.name}`
    case 'group':
      return step.present ? `group ${step.name}${number(step.gid)}` : `no group ${step.name}`
    case 'user':
      return step.present ? describeUser(step) : `no user ${step.name}`
    case 'keys':
      return `${counted(step.keys.length, 'key')} of ${step.user} in set ${step.set}`
    case 'kernel-arguments':
      return `kernel arguments ${signedWords(step).join(' ')}`
    case 'encrypted-state':
      return 'STATE encrypted with the TPM, if orlop-install is given this configuration'
    case 'partitions':
      return `${counted(step.partitions.filter(one => one.present).length, 'partition')} on ${step.device}`
    case 'raid':
      return `${step.level} /dev/md/${step.name} of ${step.devices.join(', ')}`
    case 'luks':
      return `LUKS /dev/mapper/${step.name} on ${step.device}, opened by ${step.tpm ? 'the TPM' : 'a key file'}`
    case 'filesystem':
      return `${step.format} on ${step.device}${step.label === undefined ? '' : ` labelled ${step.label}`}`
    case 'directory':
      return `directory ${step.path}${mode(step.mode)}${owner(step)}`
    case 'file': {
      const parts = [...(step.content === undefined ? [] : [step.content]), ...step.append]
      return `file ${step.path}${mode(step.mode)}${owner(step)}, ${parts.map(describeContent).join(' + ') || 'empty if missing'}`
    }
    case 'link':
      return `${step.hard ? 'hard link' : 'link'} ${step.path} to ${step.target}`
    case 'settings':
      return `in ${step.path}: ${step.values.map(({ name, value }) => `${name}=${isSecret(name) ? '(hidden)' : value}`).join(' ')}`
    case 'unit':
      return describeUnit(step)
    case 'command':
      return `${step.verb} ${step.unit}`
    case 'script':
      return `script, ${counted(step.content.length, 'byte')}`
  }
}

/** A step as a value for JSON: bytes become text, or base64 where they are not UTF-8. Secrets of mesh and disks are hidden. */
export function stepJson(step: Step): Record<string, unknown> {
  if (step.kind === 'luks') return { ...step, key: step.key && '(hidden)' }
  return plain(step, isMeshFile(step)) as Record<string, unknown>
}

function plain(value: unknown, hasSecret: boolean): unknown {
  if (value instanceof Uint8Array) {
    const bytes = Buffer.from(value)
    const text = bytes.toString('utf8')
    // A script may write mesh.json too.
    if (hasSecret || text.includes('mesh')) return { text: hideSecrets(text) }
    return Buffer.from(text, 'utf8').equals(bytes) ? { text } : { base64: bytes.toString('base64') }
  }
  if (Array.isArray(value)) return value.map(one => plain(one, hasSecret))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, plain(one, hasSecret)]))
}

function describeUser(step: Extract<Step, { kind: 'user' }>): string {
  const groups = step.groups.length === 0 ? '' : ` in ${step.groups.join(',')}`
  const locked = step.passwordHash?.startsWith('!') ? 'locked ' : ''
  const secret = step.passwordHash === undefined ? '' : `, with a ${locked}password`
  return `user ${step.name}${number(step.uid)}${groups}${secret}`
}

function describeUnit(step: Extract<Step, { kind: 'unit' }>): string {
  const parts = [
    ...(step.content === undefined ? [] : ['written']),
    ...step.dropIns.map(({ name }) => `drop-in ${name}`),
    ...(step.mask === undefined ? [] : [step.mask ? 'masked' : 'unmasked']),
    ...(step.enable === undefined ? [] : [step.enable ? 'enabled' : 'disabled']),
  ]
  return `unit ${step.name}: ${parts.join(', ') || 'as it is'}${step.runtime ? ', until the next boot' : ''}`
}

function describeContent(content: Content): string {
  return content.kind === 'inline' ? counted(content.bytes.length, 'byte') : content.url
}

function number(id: number | undefined): string {
  return id === undefined ? '' : ` (${id})`
}

function mode(bits: number | undefined): string {
  return bits === undefined ? '' : ` ${bits.toString(8).padStart(4, '0')}`
}

function owner({ user, group }: Ownership): string {
  if (user === undefined && group === undefined) return ''
  return ` ${user ?? 'root'}:${group ?? 'root'}`
}
