import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import type { Extension } from '../../../update-engine/extensions/document.ts'
import { askGuest, installFiles, removeNamed, type Shell } from './deliver.ts'

/** A machine that records its commands, and answers those that begin with a given text. */
function shell(answers: Record<string, { code?: number; stdout?: string; stderr?: string }>) {
  const commands: string[] = []
  const exec = async (command: string) => {
    commands.push(command)
    const [, answer] = Object.entries(answers).find(([start]) => command.startsWith(start)) ?? []
    return { code: 0, stdout: '', stderr: '', ...answer }
  }
  return { commands, exec } as Shell & { commands: string[] }
}

const extension = (name: string, rootHash = name) => ({ name, verity: { rootHash } }) as Extension
const guest = {
  version: '1.0.0',
  extensions: [
    { extension: extension('same'), state: 'used' },
    { extension: extension('older', 'old'), state: 'used' },
    { extension: extension('broken'), state: 'left-out' },
  ],
}

t.test('a machine that lacks what an extension needs is refused before anything is built', async t => {
  const needs = new Map([
    ['iscsi', ['module iscsi_tcp']],
    ['compose', ['program docker']],
  ])
  await t.rejects(askGuest(shell({ '.': { stdout: 'Orlop minimal\n1.0.0\n0\n1\n[]\n' } }), needs), {
    message: 'extension compose needs the program docker, which Orlop minimal does not have',
  })
  t.strictSame(await askGuest(shell({ '.': { stdout: 'Orlop\n1.0.0\n0\n0\n[]\n' } }), needs), {
    version: '1.0.0',
    extensions: [],
  })
})

t.test('only files that are not in use are copied, and the copies go also after a failure', async t => {
  const path = join(t.testdir(), 'file')
  writeFileSync(path, 'x')
  const files = ['same', 'older', 'broken'].map(name => ({ path, extension: extension(name) }))
  const idle = shell({})
  t.strictSame(await installFiles(idle, { machine: 'm', guest, files: files.slice(0, 1) }, silent), [])
  t.strictSame(idle.commands, [])
  const full = shell({ mktemp: { stdout: '/p\n' }, cd: { code: 1, stderr: 'extensionctl: no room\n' } })
  await t.rejects(installFiles(full, { machine: 'm', guest, files }, silent), {
    name: 'UserError',
    message: /^no room$/,
  })
  t.strictSame(full.commands.slice(1), [
    'cat > /p/older.ext',
    'cat > /p/broken.ext',
    'cd /p && sudo extensionctl install *.ext',
    'rm -rf /p',
  ])
})

t.test('a machine removes only those that it has', async t => {
  const ssh = shell({})
  t.strictSame(await removeNamed(ssh, guest, ['other']), [])
  t.strictSame(await removeNamed(ssh, guest, ['other', 'broken']), ['broken'])
  t.strictSame(ssh.commands, ['sudo extensionctl remove broken'])
})
