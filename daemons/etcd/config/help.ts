import { OWN_ARCH } from '#lib/architecture.ts'
import type { FlagSpec } from '#lib/cli/flags.ts'
import { describeFlags } from '#lib/cli/help.ts'
import { FLAG_GROUPS } from './flags.ts'

/** `VERSION` is reported to clients, so that tools which compare versions keep working. */
export const VERSION = '3.5.30'

const INTRODUCTION = `etcd: a replicated key-value store

usage: etcd [flags]

One node, to try it out:
   etcd --data-dir /tmp/one
   etcdctl put foo bar
   curl http://127.0.0.1:2379/v2/keys/message -XPUT -d value="Hello world"

Three nodes; the same --initial-cluster everywhere, the other four with the node's own name and address:
   etcd --name n1 --data-dir /var/lib/etcd \\
     --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 \\
     --listen-client-urls http://10.0.0.1:2379,http://127.0.0.1:2379 --advertise-client-urls http://10.0.0.1:2379 \\
     --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380

Every flag may be given with one dash or two, and as an environment variable: --data-dir is ETCD_DATA_DIR.
A data directory that has been used knows its cluster: then the flags under "Clustering" have no effect.
`

/** The text of `--help`. */
export function helpText(): string {
  const groups = FLAG_GROUPS.map(
    ({ title, flags }) => `${title}:\n${describeFlags(flags.map(byFirstName)).join('\n')}\n`,
  )
  return `${INTRODUCTION}\n${groups.join('\n')}`
}

/** The names with `experimental-` would make every line of a group twice as wide. */
function byFirstName(spec: FlagSpec): FlagSpec {
  return { ...spec, names: [spec.names[0]] }
}

/** The text of `--version`, in the four lines that tools read. */
export function versionText(runtime: string): string {
  return `etcd Version: ${VERSION}\nGit SHA: orlop\nGo Version: ${runtime}\nGo OS/Arch: linux/${OWN_ARCH}\n`
}
