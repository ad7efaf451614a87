import { mkdir, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { Terminal } from '../../../build/vm/machine/host/terminal.ts'
import { findCompose } from '../../compat/lib/compose.ts'
import { agreeing } from './agree.ts'
import { openLaboratory, ROOT, testImage } from './image.ts'
import type { Orlop } from './orlop.ts'

/**
 * `openReader` returns the shell of somebody who follows a page: it has an empty home and Docker Compose, begins in the
 * checkout, and keeps its folder and aliases from line to line.
 *
 * @param home the ORLOP_HOME of the machines
 */
export async function openReader(home: string): Promise<Pick<Orlop, 'shell'>> {
  const { cache } = await openLaboratory()
  await testImage({ quick: true })
  const [user, session] = [join(home, 'user'), join(home, 'session')]
  await mkdir(user)
  await writeFile(session, '')
  const env = {
    ...process.env,
    HOME: user,
    PATH: `${await findCompose()}:${process.env.PATH}`,
    ORLOP_HOME: home,
    // With the same cache and keys, `up` takes the image that is built already.
    ORLOP_CACHE: cache.root,
    XDG_CONFIG_HOME: process.env.XDG_CONFIG_HOME || join(homedir(), '.config'),
    TERM: 'xterm',
    no_proxy: 'localhost',
    // Without the settings of the real home, npm would ask its default registry for news.
    npm_config_update_notifier: 'false',
  }
  return {
    shell(line) {
      const script = `. "$0"\n${line}\nstatus=$?\n{ alias -p; printf 'cd %q' "$PWD"; } > "$0"\nexit $status`
      const args = ['-O', 'expand_aliases', '-o', 'pipefail', '-c', script, session]
      return agreeing(Terminal.spawn({ file: '/bin/bash', args, env }, { cwd: ROOT }))
    },
  }
}
