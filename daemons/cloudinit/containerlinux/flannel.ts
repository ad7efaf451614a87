import type { FileStep, Step } from '../plan/plan.ts'

export const FLANNELD = 'flanneld.service'
const OPTIONS = '/etc/coreos/flanneld.service.env'
const PREFIX = '/coreos.com/network'

/** `lastingOptions` moves flannel's variables out of /run, for a configuration that is applied only once. */
export function lastingOptions(file: FileStep): Step[] {
  const dropIns = [{ name: '20-cloudinit.conf', content: `[Service]\nEnvironmentFile=${OPTIONS}\n` }]
  return [
    { ...file, path: OPTIONS },
    { kind: 'unit', name: FLANNELD, runtime: false, dropIns, origin: file.origin },
  ]
}

/**
 * `networkDropIn` returns the drop-in that puts `network_config` into etcd. etcdctl reaches etcd as flanneld does, and
 * gets the password from the environment, since every user can read a command line.
 */
export function networkDropIn(config: string): string {
  const settings = [
    ['ENDPOINTS', '$FLANNELD_ETCD_ENDPOINTS'],
    ['CA_FILE', '$FLANNELD_ETCD_CAFILE'],
    ['CERT_FILE', '$FLANNELD_ETCD_CERTFILE'],
    ['KEY_FILE', '$FLANNELD_ETCD_KEYFILE'],
    ['USERNAME', `\${FLANNELD_ETCD_USERNAME:+$FLANNELD_ETCD_USERNAME:$FLANNELD_ETCD_PASSWORD}`],
  ].map(([name, value]) => `ETCDCTL_${name}="${value}"`)
  // The command chooses the API.
  const verb = '$([ "$FLANNELD_ETCD_API" = 3 ] && echo put || echo set)'
  const script = `${settings.join(' ')} exec etcdctl ${verb} "\${FLANNELD_ETCD_PREFIX:-${PREFIX}}/config" "$0"`
  return `[Service]\nExecStartPre=/bin/sh -c ${argument(script)} ${argument(config.trim())}\n`
}

/** One word of a command line of systemd (systemd.service(5)), in which nothing is expanded. */
function argument(text: string): string {
  return JSON.stringify(text).replaceAll(/[$%]/g, '$&$&')
}
