import { chmod, mkdtemp, open, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { useEnvironment } from '../../../test/lib/environment.ts'
import { listen } from '../http/host/listen.ts'
import { isThere, namesIn, readFully, readIfThere, readUpTo, writeFully } from './files.ts'
import { lockFile, withLock } from './flock.ts'
import { runTool, tryTool } from './run.ts'

t.test('only a path that does not exist is absent', async t => {
  const folder = t.testdir({ b: 'text', a: {} })
  const at = name => join(folder, name)
  t.strictSame([await isThere(at('b')), await namesIn(folder)], [true, ['a', 'b']])
  t.strictSame(await readIfThere(at('b')), Buffer.from('text'))
  for (const path of [at('c'), at('b/c')])
    t.strictSame([await isThere(path), await readIfThere(path), await namesIn(path)], [false, undefined, []])
  await symlink('loop', at('loop'))
  for (const look of [isThere, readIfThere, namesIn]) await t.rejects(look(at('loop')), { code: 'ELOOP' })
})

t.test('short reads and writes are continued', async t => {
  const path = join(t.testdir({ file: '..' }), 'file')
  await using file = await open(path, 'r+')
  const slow = {
    read: (bytes, offset, _length, position) => file.read(bytes, offset, 1, position),
    write: (bytes, offset, _length, position) => file.write(bytes, offset, 1, position),
  }
  await writeFully(slow, Buffer.from('abcd'), 2)
  t.equal(await readFile(path, 'utf8'), '..abcd')
  const bytes = Buffer.alloc(3)
  await readFully(slow, bytes, 3)
  t.equal(bytes.toString(), 'bcd')
  t.equal(await readUpTo(slow, bytes, 4), 2)
  await t.rejects(readFully(slow, bytes, 4, 'the slot'), {
    message: 'the slot ends at byte 6, 1 bytes too early',
  })
})

t.test('a lock is held until its file is closed', async t => {
  const folder = t.testdir()
  for (const path of [join(folder, 'lock'), folder]) {
    await withLock(path, () =>
      t.rejects(
        withLock(path, async () => {}, 0),
        /another program holds/,
      ),
    )
    t.equal(await withLock(path, async () => 'again', 0), 'again')
  }
})

t.test('a flock that fails has locked nothing', async t => {
  const folder = t.testdir({ lock: '' })
  await using file = await open(join(folder, 'lock'))
  useEnvironment(t, { PATH: folder })
  await t.rejects(lockFile(file, 0, 'it'), { message: 'cannot lock it: flock does not start (ENOENT)' })
  for (const [script, end] of [
    ['exit 1', 'status 1'],
    ['exit 71', 'status 71'],
    ['kill -9 $$', 'SIGKILL'],
  ]) {
    await writeFile(join(folder, 'flock'), `#!/bin/sh\n${script}\n`)
    await chmod(join(folder, 'flock'), 0o755)
    await t.rejects(lockFile(file, 0, 'it'), { message: `cannot lock it: flock exited with ${end}` })
  }
})

t.test('each way in which a tool ends is told apart', async t => {
  const sh = (script, options) => runTool('sh', ['-c', script], options)
  t.equal(String(await sh('cat', { input: 'in' })), 'in')
  t.strictSame(await tryTool('sh', ['-c', 'echo no >&2; exit 3']), {
    status: 3,
    stdout: Buffer.of(),
    stderr: 'no',
  })
  await t.rejects(sh('echo a >&2; echo b >&2; exit 1'), { message: 'sh: b' })
  await t.rejects(sh('exit 4'), { message: 'sh: exited with status 4' })
  await t.rejects(sh('kill -9 $$'), { message: 'sh was killed by SIGKILL' })
  await t.rejects(sh('exec sleep 60', { timeoutMs: 50 }), { message: 'sh did not end within 0.05 s' })
  await t.rejects(sh('echo long', { outputMax: 2 }), { message: 'sh printed more than 2 bytes' })
  await t.rejects(runTool('/no/such/tool', []), { message: '/no/such/tool is missing in this system' })
  await t.rejects(runTool(t.testdir(), []), /cannot start .* \(EACCES\)/)
})

t.test('a file at the path of a socket is not taken for a stale socket', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const path = join(folder, 'file')
  await writeFile(path, 'data')
  await t.rejects(listen(createServer().unref(), { path }), { code: 'EADDRINUSE' })
  t.equal(await readFile(path, 'utf8'), 'data')
})
