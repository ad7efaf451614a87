// The file by which sshd and orlop-redeploy know the keys for CI (docs/protocols/cluster.md, "Deploy keys").

/** The home of the account. It belongs to root. */
export const DEPLOY_HOME = '/etc/orlop-deploy'
export const DEPLOY_KEYS_FILE = `${DEPLOY_HOME}/.ssh/authorized_keys`

/** `DeployKey` may give one app new images. */
export interface DeployKey {
  app: string
  /** As ssh-keygen prints it. */
  fingerprint: string
  /** Further options for sshd, such as `from="…"`, or none. */
  options: string
  /** The type and the base64. */
  key: string
  /** Its comment, or else its fingerprint. */
  label: string
}

const LINE = /^restrict,command="orlop-redeploy (\S+) (SHA256:[\w+/]+)"(?:,(\S+))? (\S+ \S+) (.+)$/

/** `encodeDeployKeys` returns the file. The forced command has no text of the user's but the app's name. */
export function encodeDeployKeys(keys: readonly DeployKey[]): string {
  return keys
    .map(({ app, fingerprint, options, key, label }) => {
      const forced = `restrict,command="orlop-redeploy ${app} ${fingerprint}"`
      return `${forced}${options && `,${options}`} ${key} ${label}\n`
    })
    .join('')
}

/** `decodeDeployKeys` passes over lines that `encodeDeployKeys` has not written. */
export function decodeDeployKeys(text: string): DeployKey[] {
  return text.split('\n').flatMap(line => {
    const [, app, fingerprint, options = '', key, label] = LINE.exec(line) ?? []
    return app === undefined ? [] : { app, fingerprint: fingerprint!, options, key: key!, label: label! }
  })
}
