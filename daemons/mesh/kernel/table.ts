// The nftables table `inet mesh`, as data and as input for `nft -f`.

export const TABLE = 'inet mesh'
export const LINK = 'mesh0'

export interface NftSet {
  kind: 'set' | 'map'
  /** What stands between the braces of its declaration. */
  type: string
  /** Undefined for a set that is only declared: the kernel or another program fills it. */
  elements: readonly string[] | undefined
  /** Whether the elements are only for a set that does not exist yet. */
  isInitial?: boolean
}

export interface NftChain {
  /** Such as `filter hook input priority -10`; undefined for a chain that is only jumped to. */
  hook: string | undefined
  rules: readonly string[]
}

/** Sets and chains by name. One that is not named is left as it is, so `meshd --guard` disturbs no container. */
export interface Table {
  /** They keep their values while the table exists. */
  counters?: readonly string[] | undefined
  sets: Readonly<Record<string, NftSet>>
  chains: Readonly<Record<string, NftChain>>
}

export const NO_TABLE: Table = { sets: {}, chains: {} }

/**
 * `tableScript` returns the input of one `nft -f` that rewrites the sets and chains that differ, or `''` if none does.
 * nft commits a script as one transaction, so no packet sees a flushed set. The table is never deleted.
 */
export function tableScript(before: Table, after: Table): string {
  const sets = changed(before.sets, after.sets)
  const chains = changed(before.chains, after.chains)
  if (sets.length + chains.length === 0) return ''
  const lines = [`add table ${TABLE}`]
  if (chains.length > 0) for (const name of after.counters ?? []) lines.push(`add counter ${TABLE} ${name}`)
  for (const [name, { kind, type, elements }] of sets) {
    lines.push(`add ${kind} ${TABLE} ${name} { ${type} }`)
    if (elements === undefined) continue
    lines.push(`flush ${kind} ${TABLE} ${name}`)
    if (elements.length > 0) lines.push(`add element ${TABLE} ${name} { ${elements.join(', ')} }`)
  }
  // A chain must exist before a rule jumps to it.
  for (const [name, { hook }] of chains) {
    lines.push(`add chain ${TABLE} ${name}${hook === undefined ? '' : ` { type ${hook}; }`}`)
    lines.push(`flush chain ${TABLE} ${name}`)
  }
  for (const [name, { rules }] of chains)
    for (const rule of rules) lines.push(`add rule ${TABLE} ${name} ${rule}`)
  return `${lines.join('\n')}\n`
}

/** `setOf` sorts the elements and drops repeats, so that equal sets compare as equal. */
export function setOf(type: string, elements: readonly (string | number)[] | undefined): NftSet {
  return { kind: 'set', type, elements: elements && [...new Set(elements.map(String))].sort() }
}

function changed<T>(before: Readonly<Record<string, T>>, after: Readonly<Record<string, T>>): [string, T][] {
  return Object.entries(after).filter(([name, item]) => JSON.stringify(item) !== JSON.stringify(before[name]))
}
