// Runs the image's shell scripts with a folder as the machine's root.

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import type { Test } from 'tap'

const OVERLAY = resolve(import.meta.dirname, '../../image/overlay')

/** The script dies before its step number CUT. `sync` is a step, but leaves the host's disk alone. */
const STEPS = `steps=0
step() { [ $((++steps)) = "\${CUT-}" ] && kill -KILL $$; true; }
for name in rm mv cp mkdir chmod; do eval "$name() { step; command $name \\"\\$@\\"; }"; done
sync() { step; }
`

/** `FolderMachine` is a folder that stands for a machine. */
export class FolderMachine {
  readonly root: string

  /**
   * @param files by their path below the root
   * @param programs shell functions that stand in for the machine's programs
   */
  constructor(t: Test, files: Record<string, string>, programs: Record<string, string> = {}) {
    mkdirSync(t.testdirName, { recursive: true })
    t.teardown(() => spawnSync('rm', ['-rf', t.testdirName]))
    this.root = mkdtempSync(join(t.testdirName, 'machine-'))
    const functions = Object.entries(programs).map(([name, body]) => `${name}() { ${body}; }\n`)
    this.write({ ...files, 'test.sh': STEPS + functions.join('') })
  }

  /** Writes files, with their folders. */
  write(files: Record<string, string>): void {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.root, path)), { recursive: true })
      writeFileSync(join(this.root, path), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 })
    }
  }

  /** Runs a script by its path in the image. `status` is null when the cut has come. */
  run(script: string, args: string[] = [], env: Record<string, string> = {}) {
    const { root } = this
    const { status, stdout, stderr } = spawnSync('bash', [join(OVERLAY, script), ...args], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        PATH: `${root}/bin:${process.env.PATH}`,
        ORLOP_HEALTH_ROOT: root,
        BASH_ENV: `${root}/test.sh`,
        ...env,
      },
    })
    return { status, said: (stdout + stderr).trim() }
  }

  /** The files below a folder, with their text. */
  files(folder: string): Record<string, string> {
    const top = join(this.root, folder)
    const paths = readdirSync(top, { recursive: true, withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(entry => join(entry.parentPath, entry.name))
    return Object.fromEntries(paths.map(path => [relative(top, path), readFileSync(path, 'utf8')]))
  }
}
