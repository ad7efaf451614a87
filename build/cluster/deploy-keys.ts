// The keys for CI, from the folder's deploy_keys/APP to the lines of a plan.

import { type DeployKey, decodeDeployKeys } from '#lib/apps/deploy-keys.ts'
import { isAppName } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import type { Files } from './lineage.ts'
import { distinct, fingerprintOf, type Login, parseLogins } from './logins.ts'
import { answering, type Surveyed } from './survey.ts'

export const DEPLOY_KEYS_FOLDER = 'deploy_keys'

/** These only narrow a key. Any other option could undo `restrict`, replace the command, or trust further keys. */
const OPTION = '(?:from="[\\w.:/*?!,-]+"|expiry-time="\\d{8}(?:\\d{4}|\\d{6})?Z?")'
const OPTIONS = new RegExp(`^(?:${OPTION}(?:,${OPTION})?)?$`)

/**
 * `deployKeysIn` reads the keys among a folder's files.
 *
 * @param shown returns a file's name for messages
 * @throws UserError that names a file
 */
export function deployKeysIn(
  files: Files,
  logins: readonly Login[],
  shown: (name: string) => string,
): DeployKey[] {
  const keys: DeployKey[] = []
  for (const [name, text] of Object.entries(files)) {
    if (!name.startsWith(`${DEPLOY_KEYS_FOLDER}/`)) continue
    const [app, file] = [name.slice(DEPLOY_KEYS_FOLDER.length + 1), printable(shown(name))]
    if (!isAppName(app))
      throw new UserError(`${file} is not named after an app`, "give it just the app's name, with no ending")
    for (const { line, key, label } of distinct(parseLogins(text, file))) {
      const refuse = (why: string, hint: string) => new UserError(`${file}: the key ${label} ${why}`, hint)
      const options = line.replaceAll(/ +/g, ' ').split(key)[0]!.trim()
      if (!OPTIONS.test(options))
        throw refuse('has options that it cannot have', 'keep only from="…" and expiry-time="…"')
      if (logins.some(login => login.key === key))
        throw refuse('is in authorized_keys too, and so is root', 'take it out there, or make a key for CI')
      // sshd takes the first line of a key, so the second app's tags would go to the first.
      const other = keys.find(one => one.key === key)
      if (other !== undefined) throw refuse(`deploys ${other.app} already`, 'make a key for each app')
      keys.push({ app, fingerprint: fingerprintOf(key), options, key, label })
    }
  }
  return keys
}

/** `deployKeyLines` compares two texts of the machines' file. */
export function deployKeyLines(seen: string, wanted: string): string[] {
  if (seen === wanted) return []
  const [before, after] = [decodeDeployKeys(seen), decodeDeployKeys(wanted)]
  const only = (some: DeployKey[], others: DeployKey[], sign: string) =>
    some
      .filter(({ app, key }) => !others.some(other => other.app === app && other.key === key))
      .map(({ app, label }) => `${sign} deploy key ${label} for ${app}`)
  const lines = [...only(after, before, '+'), ...only(before, after, '-')]
  return lines.length > 0 ? lines : ['~ deploy keys']
}

/** `deployKeyNotes` names the machines on which `ssh deploy@…` does not do what the manual says. */
export function deployKeyNotes(keys: readonly DeployKey[], cluster: readonly Surveyed[]): string[] {
  if (keys.length === 0) return []
  const note = (section: string, text: (names: string) => string) => {
    const names = answering(cluster).flatMap(({ machine, seen }) =>
      seen.sections[section] ? machine.name : [],
    )
    return names.length === 0 ? [] : [text(names.join(', '))]
  }
  return [
    ...note(
      'lacksDeployShell',
      names => `Note that the release on ${names} lets no deploy key in; run \`orlop cluster update\`.`,
    ),
    ...note(
      'ownDeployUser',
      names => `Note that the user deploy on ${names} is your own, so deploy keys log in as orlop-deploy.`,
    ),
  ]
}
