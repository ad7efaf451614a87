import { type KeyConnection, type KeyStoreOptions, openKeyStore } from '#lib/etcd/host/open.ts'
import { plainText } from '#lib/fleet/text.ts'
import { readIfThere } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import { shownEnvironment } from '#lib/update-conf/host/environment.ts'
import { readSettings, type Settings } from '../../fleet/client.ts'

const SYSTEMCTL_MS_MAX = 60_000
/** A revision may have megabytes, which fleet's timeout is not made for. */
const HEADER_TIMEOUT_MS_MIN = 15_000
const DIAL_TIMEOUT_MS = 3_000

/**
 * `fleetsEtcd` returns how fleetd would reach etcd if it started now. appd has no such settings of its own, so that it
 * cannot be left behind when the cluster moves to another etcd.
 *
 * @param unit fleet's unit, whose variables win over the file; `''` for none
 * @throws UserError
 */
export async function fleetsEtcd(file: string, unit: string): Promise<KeyStoreOptions> {
  const settings = await fleetsSettings(file, unit)
  const { etcdUsername: username, etcdPassword: password } = settings
  return {
    endpoints: settings.etcdServers,
    api: settings.etcdApi ?? 2,
    apiSetting: "fleet's etcd_api",
    tlsPaths: { ca: settings.etcdCaFile, cert: settings.etcdCertFile, key: settings.etcdKeyFile },
    ...(username === '' ? {} : { credentials: { username, password } }),
    headerTimeoutMs: Math.max(settings.etcdRequestTimeoutMs, HEADER_TIMEOUT_MS_MIN),
    dialTimeoutMs: DIAL_TIMEOUT_MS,
  }
}

/** `fleetsSettings` returns the settings with which fleetd would start now. @throws UserError */
export async function fleetsSettings(file: string, unit: string): Promise<Settings> {
  const systemctl = async (args: readonly string[]): Promise<string> =>
    (await runTool('systemctl', args, { timeoutMs: SYSTEMCTL_MS_MAX })).toString()
  const env = unit === '' ? {} : await shownEnvironment(unit, systemctl, '/etc/default/fleet')
  return readSettings(plainText((await readIfThere(file)) ?? Buffer.alloc(0), file), file, env).settings
}

/** `openEtcd` sends nothing yet. @throws Error for a certificate that cannot be read */
export async function openEtcd(
  options: KeyStoreOptions,
  log: (line: string) => void,
): Promise<KeyConnection> {
  const connection = await openKeyStore(options)
  connection.followTlsFiles(log)
  return connection
}
