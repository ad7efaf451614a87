import { spawnSync } from 'node:child_process'

/** Debian's packages are installed for this Python, whichever comes first on PATH. */
export const PYTHON = '/usr/bin/python3'

/** `hasModules` tells whether Debian's Python finds all these modules. */
export function hasModules(...names: string[]): boolean {
  const script = 'import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))'
  return spawnSync(PYTHON, ['-c', script, ...names]).status === 0
}
