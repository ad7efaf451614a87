// The extension metrics on a real machine: its unit, its port, and the figures that appd adds.

import t from 'tap'
import { Lab } from '../apps/lab.ts'
import { keptSingle } from '../lib/kept.ts'
import { backUp, IDLE_DB, installBackup, runInOrder } from './steps.ts'

const CORE = 'core-01'
const EXPORTER = 'prometheus-node-exporter.service'

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  const root = (script: string) => lab.script(CORE, script)
  let figures = ''
  const untilScraped = (pattern: RegExp, address = '127.0.0.1:9100') =>
    orlop.until(`${pattern}`, async () => {
      figures = await root(`curl -sS ${address}/metrics`)
      return pattern.test(figures)
    })

  await runInOrder(t, {
    async 'the exporter runs without privileges, on the loopback, and all its collectors work'(t) {
      await installBackup(lab, [CORE], 'metrics')
      await untilScraped(/^node_load1 /m)
      t.match(figures.match(/^node_scrape_collector_success.*/gm), { length: 7 })
      t.notMatch(figures, /^node_scrape_collector_success.* 0$/m)
      t.match(figures, /^node_filesystem_readonly\{.*mountpoint="\/state".*\} 0$/m)
      t.equal(await root("ss -Hltn 'sport = 9100' | awk '{ print $4 }'"), '127.0.0.1:9100\n')
      t.equal(await root(`stat -c %U /proc/$(systemctl show -P MainPID ${EXPORTER})`), 'prometheus\n')
    },
    async 'it has the figures of an app and of its backup'(t) {
      await lab.write({ 'shop/compose.yaml': IDLE_DB })
      t.match(await lab.shown('deploy', '--yes', 'shop/compose.yaml'), /^0 /)
      await backUp(lab, 'shop')
      await untilScraped(/^orlop_backup_timestamp_seconds\{app="shop"\} 1\./m)
      t.match(figures, /^orlop_machines 1$/m)
      t.match(figures, /^orlop_service_ready\{app="shop",service="db"\} 1$/m)
    },
    async 'another address is set in its file, and the figures come back after the restart'(t) {
      const change = `echo LISTEN=127.0.0.1:9101 > /etc/default/prometheus-node-exporter; systemctl restart ${EXPORTER}`
      t.equal(await root(change), '')
      await untilScraped(/^orlop_machines 1$/m, '127.0.0.1:9101')
      t.equal(await root('systemctl --failed --no-legend'), '')
    },
  })
})
