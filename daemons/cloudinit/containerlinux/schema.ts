import type { Fields } from '../cloudconfig/schema.ts'
import { ETCD2, FLANNEL, LOCKSMITH } from '../cloudconfig/sections.ts'
import { bool, int, list, map, refused, type Schema, string } from '../ignition/schema.ts'
import { version2 } from '../ignition/v2-schema.ts'

const VERIFICATION = map({ hash: map({ function: string, sum: string }) })
const REFERENCE = map({ source: string, verification: VERIFICATION })
const CONTENTS = map({
  inline: string,
  local: refused('files beside the configuration are read with --files-dir only; else use inline, or remote'),
  remote: map({ url: string, compression: string, verification: VERIFICATION }),
})

/** A section of a cloud-config by its kinds of values. */
function section(fields: Fields, more: Record<string, Schema>): Schema {
  const kinds = Object.entries(fields).map(([key, { kind }]): [string, Schema] => [
    key,
    kind === 'bool' ? bool : kind === 'int' ? int : string,
  ])
  return map({ ...Object.fromEntries(kinds), ...more })
}

/** A whole Container Linux Config, as `ct` made Ignition 2 of it. */
export const CONTAINER_LINUX: Schema = map({
  ...version2(REFERENCE, CONTENTS, string),
  etcd: section(ETCD2, { version: string }),
  flannel: section(FLANNEL, { version: string, network_config: string }),
  docker: map({ flags: list(string) }),
  update: map({ group: string, server: string }),
  locksmith: section(LOCKSMITH, { reboot_strategy: string, etcd_endpoints: string }),
})
