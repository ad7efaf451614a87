import { execFile, execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, cpSync, mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { copyCheckout, type Said } from '../../cli/lib/checkout.ts'
import { ROOT } from './image.ts'

/** The home of the user in a bare root, and the clone in it. */
export const HOME = '/home/stranger'
export const CLONE = `${HOME}/orlop`

const LOADER = '/lib64/ld-linux-x86-64.so.2'
/** No file of the root knows this user. */
const UID = 4321
/** npm finds Node by /usr/bin/env, which is not here. */
const NPM = '#!/bin/sh\nexec node /usr/lib/npm/bin/npm-cli.js "$@"\n'
/** Libraries that the native part of node-pty links, beside those of Node. */
const PTY_LIBRARIES = ['libutil.so.1']

/** A root folder with Node, git, a shell and a clone of this checkout. No path of Debian's exists in it, and no /etc. */
export class BareRoot {
  readonly folder: string

  private constructor(folder: string) {
    this.folder = folder
  }

  static async make(folder: string): Promise<BareRoot> {
    const root = new BareRoot(folder)
    for (const name of ['dev', 'proc', 'tmp']) mkdirSync(join(folder, name))
    root.#addProgram(process.execPath, '/usr/bin/node')
    root.#addProgram(hostProgram('git'), '/usr/bin/git')
    root.#addProgram('/bin/sh', '/bin/sh')
    cpSync(dirname(dirname(hostProgram('npm'))), join(folder, 'usr/lib/npm'), { recursive: true })
    root.write('/usr/bin/npm', NPM)
    chmodSync(join(folder, 'usr/bin/npm'), 0o755)
    await copyCheckout(ROOT, join(folder, CLONE))
    // A mount point takes the place of the link, which would lead out of the root.
    rmSync(join(folder, CLONE, 'node_modules'))
    mkdirSync(join(folder, CLONE, 'node_modules'))
    return root
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true })
    writeFileSync(join(this.folder, path), text)
  }

  /** Runs a line of shell in the clone, as an ordinary user. Only /dev, /proc and node_modules come from the host. */
  run(line: string, variables: Record<string, string> = {}): Promise<Said> {
    const script = [
      'root=$1 modules=$2; shift 2',
      'mount --rbind /dev "$root/dev"',
      'mount --rbind /proc "$root/proc"',
      `mount --bind "$modules" "$root${CLONE}/node_modules"`,
      `exec unshare --map-user=${UID} --map-group=${UID} --root="$root" --wd=${CLONE} "$@"`,
    ].join('\n')
    const outer = ['--user', '--map-root-user', '--mount', 'sh', '-ec', script, 'sh']
    const inner = ['/bin/sh', '-c', `PATH=/usr/bin:/bin; ${line}`]
    const env = { PATH: process.env.PATH, HOME, npm_config_update_notifier: 'false', ...variables }
    return new Promise(resolve => {
      const words = [...outer, this.folder, realpathSync(join(ROOT, 'node_modules')), ...inner]
      const child = execFile('unshare', words, { env }, (_, stdout, stderr) =>
        resolve({ code: child.exitCode, stdout, stderr }),
      )
    })
  }

  /** Copies a program with its libraries, which go to /usr/lib as on Arch. */
  #addProgram(from: string, to: string): void {
    this.#copy(from, to)
    this.#copy(LOADER, LOADER)
    for (const [, path] of execFileSync('ldd', [from], { encoding: 'utf8' }).matchAll(/=> (\/\S+)/g)) {
      const names = basename(path!) === 'libc.so.6' ? ['libc.so.6', ...PTY_LIBRARIES] : [basename(path!)]
      for (const name of names) this.#copy(join(dirname(path!), name), `/usr/lib/${name}`)
    }
  }

  #copy(from: string, to: string): void {
    mkdirSync(dirname(join(this.folder, to)), { recursive: true })
    copyFileSync(from, join(this.folder, to))
  }
}

function hostProgram(name: string): string {
  return realpathSync(execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim())
}
