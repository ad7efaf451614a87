// The off-site place, and the kit that opens it: docs/backups.md, "Off-site".

import { UserError } from '../../errors.ts'

const KIT_FORMAT = 1
const TEXT_LENGTH_MAX = 64 << 10

/** By scheme, restic's variables that a place may have. */
export const VARIABLES: Readonly<Record<string, readonly string[]>> = {
  s3: ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN', 'AWS_DEFAULT_REGION'],
  rest: ['RESTIC_REST_USERNAME', 'RESTIC_REST_PASSWORD'],
  sftp: [],
}

/** No host or user may begin with a dash, which ssh would take for an option. */
const FORMS: Readonly<Record<string, [RegExp, string]>> = {
  s3: [/^s3:(https?:\/\/)?[\w[][\w.:[\]-]*\/[\w.-]{3,}(\/[^\s?#]*)?$/, 's3:https://HOST/BUCKET[/FOLDER]'],
  rest: [/^rest:https?:\/\/([^\s/@]+@)?[\w[][\w.:[\]-]*(\/[^\s?#]*)?$/, 'rest:https://HOST[/FOLDER]'],
  sftp: [
    /^sftp:(\/\/(\w[\w.-]*@)?[\w[][\w.:[\]-]*\/|(\w[\w.-]*@)?\w[\w.-]*:)[^\s?#~][^\s?#]*$/,
    'sftp:USER@HOST:FOLDER, or sftp://USER@HOST:PORT//FOLDER',
  ],
}

export interface Offsite {
  /** In restic's spelling. The repositories lie below it. */
  url: string
  variables: Record<string, string>
  sshKey?: string
  knownHosts?: string
  /** The authority of a server with a private certificate, in PEM. */
  cacert?: string
}

/** `Kit` is the recovery kit: all that a new cluster, or plain restic, needs to read the backups. */
export interface Kit {
  format: number
  password: string
  /** Absent while the backups are on the machines only. */
  offsite?: Offsite
}

/** `schemeOf` returns `s3`, `rest`, `sftp`, or whatever else stands there. */
export function schemeOf(url: string): string {
  return url.split(':', 1)[0]!
}

/** `shownUrl` leaves out a login. */
export function shownUrl(url: string): string {
  return schemeOf(url) === 'sftp' ? url : url.replace(/\/\/[^/]*@/, '//')
}

/** `checkOffsite` returns the known fields of a place. No message quotes it, since it has secrets. @throws UserError */
export function checkOffsite(value: unknown): Offsite {
  const { url, variables = {}, sshKey = '', knownHosts = '', cacert = '' } = (value ?? {}) as Partial<Offsite>
  const texts = [url, sshKey, knownHosts, cacert, ...Object.values(variables ?? [0])]
  if (
    !texts.every(text => typeof text === 'string' && text.length <= TEXT_LENGTH_MAX && !text.includes('\0'))
  )
    throw new UserError(
      `the off-site place has a field that is not a string, or is longer than ${TEXT_LENGTH_MAX}`,
    )
  const scheme = schemeOf(url!)
  if (!Object.hasOwn(FORMS, scheme)) throw new UserError('an off-site place begins with s3:, sftp: or rest:')
  const [form, example] = FORMS[scheme]!
  if (!form.test(url!)) throw new UserError('the URL of the off-site place is invalid', `write ${example}`)
  // Without keys restic would ask the cloud's metadata service for those of the machine.
  if (scheme === 's3' && !(variables.AWS_ACCESS_KEY_ID && variables.AWS_SECRET_ACCESS_KEY))
    throw new UserError('s3: needs keys', 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY')
  if (scheme === 'sftp' && (!sshKey.includes('PRIVATE KEY') || knownHosts.trim() === ''))
    throw new UserError(
      "sftp: needs a private key without a passphrase, and the server's host key",
      'add --ssh-key FILE --known-hosts FILE',
    )
  const known = Object.entries(variables).filter(([name, text]) => VARIABLES[scheme]!.includes(name) && text)
  return {
    url: url!.replace(/(?<![:/])\/+$/, ''),
    variables: Object.fromEntries(known),
    ...(scheme === 'sftp' ? { sshKey, knownHosts } : cacert !== '' && { cacert }),
  }
}

/** `checkNewOffsite` also refuses a login that expires. A place that is stored with one still opens. @throws UserError */
export function checkNewOffsite(value: unknown): Offsite {
  const offsite = checkOffsite(value)
  if (offsite.variables.AWS_SESSION_TOKEN !== undefined)
    throw new UserError(
      'AWS_SESSION_TOKEN is set, so this login expires, and the backups and the kit would stop working with it',
      'unset it, and use the keys of a user of the bucket',
    )
  return offsite
}

/** `kitOf` returns the kit of a cluster. */
export function kitOf(password: string, offsite: Offsite | undefined): Kit {
  return { format: KIT_FORMAT, password, ...(offsite && { offsite: checkOffsite(offsite) }) }
}

/** `checkKit` reads the JSON of a kit. @throws UserError */
export function checkKit(value: unknown): Kit {
  const { format, password, offsite } = (value ?? {}) as Partial<Kit>
  if (typeof format === 'number' && format > KIT_FORMAT)
    throw new UserError(`the kit has format ${format}`, 'recover with a newer release')
  if (format !== KIT_FORMAT || typeof password !== 'string' || !/^[!-~]{1,1024}$/.test(password))
    throw new UserError('this is not a kit', 'name the file that fleetctl backups --kit FILE has written')
  return kitOf(password, offsite)
}
