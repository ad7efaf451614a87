// It stands for `ssh -N -L SOCKET:SOCKET …`. It notes its process ID, and fails while the file `down` is in its folder.

import { appendFileSync, existsSync } from 'node:fs'
import { connect, createServer } from 'node:net'

const [folder, ...words] = process.argv.slice(2)
if (existsSync(`${folder}/down`)) process.exit(255)
appendFileSync(`${folder}/logins`, `${process.pid}\n`)
for (const forward of words.filter((_, at) => words[at - 1] === '-L')) {
  const [local, remote] = forward.split(':')
  createServer(near => {
    const far = connect(remote!)
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const)
      from.on('error', () => to.destroy()).pipe(to)
  }).listen(local)
}
