// This test types the example of docs/fleet.md on a machine: a rolling update of two containers loses no request.

import t from 'tap'
import { keptCluster } from '../lib/kept.ts'
import { Readme } from '../lib/readme.ts'

const BUILD = `for n in 1 2; do docker build -q -t web:$n - <<END || exit
FROM busybox
HEALTHCHECK --start-period=5m CMD wget -qO- http://127.0.0.1
CMD echo version $n > /tmp/index.html && exec httpd -f -h /tmp
END
done`

t.setTimeout(0)
const { orlop } = await keptCluster(t)
const page = new Readme({ shell: line => orlop.open('ssh', 'core-01', '--', line) }, 'docs/fleet.md')
const ask = async () => (await orlop.run('ssh', 'core-03', '--', 'curl -sS web.cluster.internal')).text

t.test('a template, and its rolling update', { timeout: 0 }, async t => {
  await Promise.all([1, 2, 3].map(number => orlop.said(`core-0${number}`, BUILD)))
  for (const words of ['cat > web@.service', 'fleetctl start', 'sed'])
    await page.type(t, words, { anyMachine: true })
  let isRolling = true
  const rolled = page.type(t, 'update --rolling').finally(() => (isRolling = false))
  const seen = []
  while (isRolling) seen.push(await ask())
  await rolled
  t.strictSame(
    seen.filter(answer => !/version [12]/.test(answer)),
    [],
    `${seen.length} requests meanwhile`,
  )
  t.match([seen[0], await ask()], ['version 1', 'version 2'])
  t.strictSame(page.left, [], 'every command of the page was typed')
})
