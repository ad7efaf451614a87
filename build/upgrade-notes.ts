// The notes of docs/upgrading.md that a user-data file gives away. Few people read them all, and these can stop a cluster.

import type { Finding } from '../daemons/cloudinit/plan/report.ts'

interface Note {
  /** The last release that behaved the old way. */
  from: string
  /** The text is searched, so that one pattern serves a key, a flag and a variable, in YAML and in JSON. */
  pattern: RegExp
  /** The note applies only to a file that has this too. */
  beside?: RegExp
  text: string
}

/** The members of etcd and of the mesh know one another by address. */
const KNOWN_BY_ADDRESS = /peer[-_]urls|initial[-_]cluster|^\s*mesh:/im
/** The mesh takes the variables by default, so a file need not have them. */
const MESH_BY_DEFAULT = String.raw`^(?<indent> +)mesh:.*\n(?!(?:\k<indent> .*\n|\s*\n)*?\k<indent> +addresses:)`

const NOTES: readonly Note[] = [
  {
    from: '7c77519a',
    pattern: /enable[-_]v2["']?\s*[:=]\s*\\?["']?(false|f|no|off|0)\b/i,
    text: 'this now turns v2 off; remove it, unless fleet, locksmith and the mesh use v3',
  },
  {
    from: '7c77519a',
    pattern: new RegExp(`private_ipv4|${MESH_BY_DEFAULT}`, 'im'),
    beside: KNOWN_BY_ADDRESS,
    text: "on Scaleway and Akamai, $private_ipv4 may become another address; write out the old one in etcd's peer URLs and in coreos.mesh.addresses",
  },
  {
    from: '7c77519a',
    pattern: /peer[-_]urls.*public_ipv4|addresses:.*public_ipv4/i,
    text: "on Azure, $public_ipv4 may become another address; write out the old one in etcd's peer URLs and in coreos.mesh.addresses",
  },
  {
    from: '7c77519a',
    pattern:
      /client[-_]cert[-_]allowed[-_]hostname|tls[-_]min[-_]version|skip[-_]client[-_]san[-_]verification/i,
    text: 'etcd now enforces this setting; check your certificates and clients',
  },
  {
    from: '7c77519a',
    pattern: /peer[-_]cert[-_]allowed[-_](hostname|cn)/i,
    text: 'a comma now separates names, and a host name matches only alternative names; etcd needs a trusted CA file for them',
  },
  {
    from: '7c77519a',
    pattern: /(crl[-_]file|listen[-_]metrics[-_]urls.*https|peer[-_]auto[-_]tls)/i,
    text: 'etcd now refuses to start with TLS settings that it cannot enforce; check that it has its certificates and a trusted CA file',
  },
  {
    from: '7c77519a',
    pattern: /\/(etc|var\/lib)\/extensions\//,
    text: 'extensions in this folder need systemd-sysext.service enabled',
  },
  {
    from: '7c77519a',
    pattern: /\/etc\/docker\/daemon\.json/,
    beside: /^(?![\s\S]*log-driver)/,
    text: 'without a "log-driver", new containers get "local"; set "json-file" if a program reads their *-json.log files',
  },
  {
    from: '6acda97',
    pattern: /force[-_]new[-_]cluster/i,
    text: 'remove this flag: it acts once, and etcd refuses to start with it while another member answers',
  },
]

/** `upgradeNotesOf` returns each note that applies, at the first line that it is about. */
export function upgradeNotesOf(userData: string): Finding[] {
  const text = userData.replaceAll('\r', '').replaceAll(/^[ \t]*#.*$/gm, '')
  return NOTES.flatMap(({ from, pattern, beside, text: advice }): Finding[] => {
    const at = text.search(pattern)
    if (at === -1 || beside?.test(text) === false) return []
    const message = `if you upgrade from ${from} or older: ${advice} (docs/upgrading.md, "From ${from}")`
    return [{ severity: 'info', message, path: '', line: text.slice(0, at).split('\n').length, column: 0 }]
  })
}
