import { spawn } from 'node:child_process'
import t from 'tap'
import { type Frame, terminalProgress } from './terminal.ts'

function open(isTTY: boolean, columns = 80) {
  const seen = { text: '', frame: undefined as Frame | undefined, nowMs: 0 }
  const write = (text: string) => {
    seen.text += text
  }
  const repeat = (frame: Frame | undefined) => {
    seen.frame = frame
  }
  return { seen, progress: terminalProgress({ isTTY, columns, write, repeat }, () => seen.nowMs) }
}

t.test('a log gets a line when a task ends, and one to repeat meanwhile', async t => {
  const { seen, progress } = open(false)
  const task = progress.begin('Loading', { total: 2000, unit: 'bytes' })
  seen.nowMs = 500
  task.advance(1000)
  const before = '  Loading: 1.0 kB of 2.0 kB so far ('
  t.strictSame(seen.frame, { before, after: ')\n', elapsedMs: 500, everyMs: 15_000 })
  task.end('all')
  t.strictSame([seen.text, seen.frame], ['  Loading: all (0.5 s)\n', undefined])
})

t.test('a narrow terminal loses the bar before the clock', async t => {
  for (const columns of [80, 50, 20]) {
    const { seen, progress } = open(true, columns)
    progress.begin('Downloading packages', { total: 261e6, unit: 'bytes' })
    t.match(seen.text, / 0\.0 s$/)
    t.ok(seen.text.replace('\r\x1b[K', '').length < columns, `${columns} columns`)
  }
})

t.test('the clock moves while the main thread is blocked', async t => {
  const script = `const { TickingScreen } = await import(${JSON.stringify(import.meta.resolve('./host/ticker.ts'))})
    new TickingScreen().repeat({ before: 'at ', after: '\\n', elapsedMs: 0, everyMs: 100 })
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  t.teardown(() => void child.kill('SIGKILL'))
  let text = ''
  for await (const piece of child.stderr) {
    text += piece
    if (text.split('\n').length > 2) break
  }
  const [first, second] = text.split('\n')
  t.match(first, /^at \d+\.\d s$/)
  t.not(second, first)
})

t.test('tasks that run side by side have a row each, which goes with its task', async t => {
  let written = ''
  const progress = terminalProgress({ isTTY: true, write: text => (written += text) }, () => 0)
  const [one] = ['one', 'two', 'three'].map(title => progress.begin(title, { isRow: true }))
  t.ok(
    written.endsWith('\r\x1b[J\x1bE  one \x1bE  two \x1b[2A\r\x1b[K  three 0.0 s'),
    JSON.stringify(written),
  )
  written = ''
  one.end()
  t.equal(written, '\r\x1b[K\x1b[J  one (0.0 s)\n\r\x1b[J\x1bE  two \x1b[1A\r\x1b[K  three 0.0 s')
})
