import { UserError } from '#lib/errors.ts'
import { VERSION } from '#lib/update-conf/keys.ts'

export { compareVersions } from '#lib/update-conf/version.ts'
export { VERSION }

/** `checkVersion` throws unless `text` is a version. @param where names the value in the message */
export function checkVersion(text: string, where: string): string {
  if (!VERSION.test(text))
    throw new UserError(`${where} must be a version like 1.5.0 or 1.5.0-beta.1, not '${text}'`)
  return text
}
