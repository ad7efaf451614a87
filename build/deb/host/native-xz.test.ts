import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { unxzNatively } from './native-xz.ts'

// Shell scripts stand for xz here, since a unit test has no tools. Each image build runs the real one.
const script = (text: string) => ({ file: '/bin/sh', args: ['-c', text], env: { PATH: '/usr/bin:/bin' } })
const BYTES = randomBytes(3_000_000)
const through = (command, source = Readable.from([BYTES])) => buffer(unxzNatively(source, command))

t.test('more than a pipe holds comes through whole', async t => {
  t.ok((await through(script('exec cat'))).equals(BYTES))
})

t.test('output is not trusted before the status is known', async t => {
  await t.rejects(through(script('cat; echo corrupt >&2; exit 1')), { message: 'corrupt' })
  await t.rejects(through(script('exit 2')), { message: 'xz exited with status 2' })
})

t.test('failures of the host have a code', async t => {
  await t.rejects(through(script('kill -KILL $$')), { code: 'EINTR' })
  await t.rejects(through({ ...script(''), file: '/nowhere/xz' }), { code: 'ENOENT' })
  await t.rejects(through(script('exec cat'), createReadStream(t.testdir())), { code: 'EISDIR' })
})
