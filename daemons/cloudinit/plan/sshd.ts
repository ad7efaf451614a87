import type { Plan } from './plan.ts'
import type { Finding } from './report.ts'

const SSHD_CONFIG = '/etc/ssh/sshd_config'
const READS_KEY_SETS = /^\s*AuthorizedKeysFile\b.*\.ssh\/authorized_keys\.d\//im

/** `checkSshdConfig` warns of an sshd_config with which sshd would not find the keys that configurations give. */
export function checkSshdConfig({ steps }: Plan): Finding[] {
  return steps.flatMap((step): Finding[] => {
    if (step.kind !== 'file' || step.path !== SSHD_CONFIG || step.content?.kind !== 'inline') return []
    if (READS_KEY_SETS.test(Buffer.from(step.content.bytes).toString())) return []
    const message = `${SSHD_CONFIG} lacks "AuthorizedKeysFile .ssh/authorized_keys .ssh/authorized_keys.d/*", so no configured key logs in; add it, or write ${SSHD_CONFIG}.d/NAME.conf instead`
    return [{ severity: 'warning', message, ...step.origin }]
  })
}
