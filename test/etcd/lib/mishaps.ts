// A member loads this file before its own code (`--import`). ORLOP_TEST_MISHAPS names the folder that controls it.
//
// While that folder has a FIFO with the name of a call, the call first opens the FIFO. That is a real system call
// that blocks a thread of Node's pool, as a disk that hangs does, and it needs neither root nor a compiler.
// On SIGUSR2, the wall clock is set ahead by the milliseconds in the file `clock`.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'

const folder = process.env['ORLOP_TEST_MISHAPS']!

for (const name of ['fdatasync', 'write', 'unlink'] as const) {
  const real = fs[name] as (...args: unknown[]) => void
  const gate = join(folder, name)
  const held = (...args: unknown[]): void => {
    if (!fs.existsSync(gate)) real(...args)
    else
      fs.open(gate, 'r', (error, descriptor) =>
        error ? real(...args) : fs.close(descriptor, () => real(...args)),
      )
  }
  Object.assign(fs, { [name]: held })
}
syncBuiltinESMExports()

const realNow = Date.now
const readAhead = (): number => Number(fs.readFileSync(join(folder, 'clock'), 'utf8'))
let aheadMs = readAhead()
Date.now = () => realNow() + aheadMs
process.on('SIGUSR2', () => {
  aheadMs = readAhead()
  process.stderr.write(`test: the clock is ${aheadMs} ms ahead\n`)
})
