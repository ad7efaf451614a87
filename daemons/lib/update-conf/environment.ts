// The settings of etcd, fleet and flannel are variables of their units.

import { readLines } from './lines.ts'

export type Environment = Readonly<Record<string, string>>

/** A word as systemctl prints it: bare, or in double quotes with backslashes. */
const WORD = /"((?:[^"\\]|\\.)*)"|(\S+)/g

/** `parseShown` reads `systemctl show -p Environment -p EnvironmentFiles`. */
export function parseShown(text: string): { variables: Environment; files: string[] } {
  const variables: [string, string][] = []
  const files: string[] = []
  for (const line of text.split('\n')) {
    const file = /^EnvironmentFiles=(\/.*) \(ignore_errors=\w+\)$/.exec(line)?.[1]
    if (file !== undefined) files.push(file)
    if (!line.startsWith('Environment=')) continue
    for (const [, quoted, bare = ''] of line.slice('Environment='.length).matchAll(WORD)) {
      const [, name, value = ''] = /^(\w+)=(.*)$/s.exec(quoted?.replaceAll(/\\(.)/g, '$1') ?? bare) ?? []
      if (name !== undefined) variables.push([name, value])
    }
  }
  return { variables: Object.fromEntries(variables), files }
}

/** `parseVariables` reads an environment file. With a prefix it reads fleet.conf, whose keys stand for variables. */
export function parseVariables(text: string, prefix = ''): Environment {
  return Object.fromEntries(
    readLines(text).flatMap(line => (line.key === undefined ? [] : [[prefix + line.key, line.value]])),
  )
}
