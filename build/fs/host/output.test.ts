import { existsSync } from 'node:fs'
import { type FileHandle, open, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { sweep, writeOutput } from './output.ts'

t.test('an output is synced before it gets its name, and its folder afterwards', async t => {
  const folder = t.testdir()
  const path = join(folder, 'disk.raw')
  await using handle = await open(folder)
  const handles: FileHandle = Object.getPrototypeOf(handle)
  const { sync } = handles
  const synced: { inode: number; isNamed: boolean }[] = []
  t.teardown(() => Object.assign(handles, { sync }))
  handles.sync = async function (this: FileHandle) {
    await sync.call(this)
    synced.push({ inode: (await this.stat()).ino, isNamed: existsSync(path) })
  }
  await writeOutput(path, partial => writeFile(partial, 'image'))
  t.strictSame(synced, [
    { inode: (await stat(path)).ino, isNamed: false },
    { inode: (await stat(folder)).ino, isNamed: true },
  ])
})

t.test('a write that fails keeps the old output, and leaves nothing else', async t => {
  const folder = t.testdir({ 'disk.raw': 'old' })
  const path = join(folder, 'disk.raw')
  const fail = async (partial: string) => {
    await writeFile(partial, 'half')
    throw new Error('the tool failed')
  }
  await t.rejects(writeOutput(path, fail), { message: 'the tool failed' })
  t.strictSame(await readdir(folder), ['disk.raw'])
  t.equal(await readFile(path, 'utf8'), 'old')
})

t.test('only the work of a process that has ended is swept', async t => {
  const kept = [`.work-${process.ppid}`, '.work-notes', 'other-99999999']
  const folder = t.testdir(Object.fromEntries([...kept, '.work-99999999'].map(name => [name, ''])))
  await sweep(folder, '.work-')
  t.strictSame((await readdir(folder)).sort(), kept)
})
