import { hash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { save } from '../../../host/process.ts'
import { SNAPSHOT_COMMANDS } from './snapshot.ts'

t.test('only a whole snapshot replaces the earlier file', async t => {
  const folder = t.testdir({ 'backup.db': 'earlier' })
  const path = join(folder, 'backup.db')
  const run = (blobs: Buffer[]) =>
    SNAPSHOT_COMMANDS.commands
      .find(({ name }) => name === 'save')
      .run({
        operands: () => [path],
        options: () => ({ endpoints: [] }),
        client: () => ({
          stream: () =>
            Object.assign(
              blobs.map(blob => ({ blob })),
              { send() {}, end() {} },
            ),
        }),
        flags: { given: () => false },
        io: { save, termination: () => new AbortController().signal },
        say() {},
      })
  const whole = [Buffer.from('later'), hash('sha256', 'later', 'buffer')]
  for (const count of [0, 1]) {
    await t.rejects(run(whole.slice(0, count)), /does not match its SHA-256/)
    t.strictSame([await readdir(folder), await readFile(path, 'utf8')], [['backup.db'], 'earlier'])
  }
  await run(whole)
  t.strictSame(await readFile(path), Buffer.concat(whole))
})
