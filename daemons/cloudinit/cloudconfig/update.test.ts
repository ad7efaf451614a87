import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { loadConf } from '#lib/update-conf/host/file.ts'
import { readConf } from '#lib/update-conf/read.ts'
import { applyPlan } from '../apply/host/apply.ts'
import { emitPlan } from '../ignition/emit.ts'
import { compileCloudConfig } from './compile.ts'

const PASSWORD = `it's $HOME #1 "\\`
const CONFIG = `#cloud-config
coreos:
  update:
    mirror: http://a http://b
    download-user: bob
    download-password: ${JSON.stringify(PASSWORD)}
`
const { plan } = compileCloudConfig(CONFIG, { substitutes: {} })
const steps = plan.steps.filter(({ kind }) => kind === 'settings')

t.test('the password of the mirror is read back unchanged, by root only', async t => {
  const root = t.testdir()
  const logged = []
  await applyPlan(
    { steps },
    { startEnabled: false, workspace: '/w' },
    { root, log: line => logged.push(line) },
  )
  const path = join(root, 'etc/coreos/update.conf')
  const { entries, warnings } = readConf([await loadConf(path)])
  t.equal(entries.get('DOWNLOAD_PASSWORD').value, PASSWORD)
  t.strictSame(warnings, [])
  t.equal((await stat(path)).mode & 0o777, 0o600)
  t.match(logged.join(), 'DOWNLOAD_PASSWORD=(hidden)')
})

t.test('a converted configuration quotes and protects it too', async t => {
  t.match(emitPlan({ steps }, 'butane').text, /mode: 0600\n.*MIRROR='http:\/\/a http:\/\/b'/s)
})
