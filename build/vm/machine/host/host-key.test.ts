import { appendFileSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { FILES } from '../arguments.ts'
import { SSH_FILES } from '../ssh-arguments.ts'
import { forgetReplacedHostKey } from './host-key.ts'

t.test('the known key is dropped once for each new key, and never otherwise', async t => {
  const folder = t.testdir()
  const isDroppedAfter = text => {
    writeFileSync(join(folder, SSH_FILES.knownHosts), 'machine ssh-ed25519 AAAA\n')
    if (text) appendFileSync(join(folder, FILES.consoleLog), text)
    forgetReplacedHostKey(folder)
    return !existsSync(join(folder, SSH_FILES.knownHosts))
  }
  const said = ['', 'login: ', 'ORLOP: new ssh host key\r\n', 'more\n', 'ORLOP: new ssh ', 'host key\r\n', '']
  t.strictSame(said.map(isDroppedAfter), [false, false, true, false, false, true, false])
})
