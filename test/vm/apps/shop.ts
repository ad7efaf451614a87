// An app of busybox and nginx: values, files, secrets, a job, and instances that are replaced behind a proxy.

import type { Test } from 'tap'
import type { Lab } from './lab.ts'

const VALUE = 'a $HOME $$ $(x) %n %% "q" \'s\' \\n \\ é\nsecond line\\'
const NAME = 'a $b %n "q" \'s\' \\ é'
const PASSWORD = 'marked-password-7f3a'
/** YAML reads JSON. Compose wants each `$` doubled. */
const escaped = (value: unknown): string => JSON.stringify(value).replaceAll('$', () => '$$')

function composeOf(word: string): string {
  return `${escaped({
    services: {
      prepare: { image: 'busybox', command: ['echo', 'prepared'] },
      web: {
        image: 'busybox',
        init: true,
        command: ['/app/start', VALUE, PASSWORD],
        environment: { VALUE, WORD: word, DB_PASSWORD: PASSWORD },
        healthcheck: { test: ['CMD', 'sh', '-c', 'printf %s "$0" > /tmp/checked', VALUE], interval: '20s' },
        volumes: [
          { type: 'bind', source: './app', target: '/app', read_only: true },
          { type: 'bind', source: `./${NAME}`, target: `/${NAME}`, read_only: true },
        ],
        secrets: ['token'],
        user: '65534',
        depends_on: { prepare: { condition: 'service_completed_successfully' } },
        deploy: { replicas: 2 },
      },
      front: {
        image: 'nginx',
        volumes: ['./nginx.conf:/etc/nginx/conf.d/default.conf:ro'],
        ports: ['80:80'],
        depends_on: ['web'],
      },
    },
    secrets: { token: { file: './token' } },
  })}\n`
}

const FILES = {
  'shop/app/start':
    '#!/bin/sh\nprintf %s "$1" > /tmp/argument\necho "$WORD" > /tmp/index.html\necho "serving $WORD"\nexec httpd -f -p 8080 -h /tmp\n',
  [`shop/${NAME}`]: VALUE,
  'shop/token': PASSWORD,
  'shop/nginx.conf': 'server { listen 80; location / { proxy_pass http://web:8080; } }\n',
}
const DEPLOY = ['deploy', '--yes', 'shop/compose.yaml']
const page = async (lab: Lab): Promise<string[]> =>
  await lab.lines('for n in 1 2; do curl -sS http://front.shop.cluster.internal/; done', ['core-01'])

async function values(t: Test, lab: Lab): Promise<void> {
  await lab.write({ ...FILES, 'shop/compose.yaml': composeOf('one') })
  const said = await lab.said(...DEPLOY)
  t.comment(said)
  t.match(said, /prepare: done.*web: healthy on core-0\d,core-0\d.*front: healthy.*shop runs revision 1/s)
  const script =
    'printf "%s|" "$VALUE"; for file in /tmp/argument /tmp/checked "$0" /run/secrets/token; do cat "$file"; printf "|"; done'
  const seen = await lab.said('exec', 'shop', 'web', 'sh', '-c', script, `/${NAME}`)
  t.strictSame(
    seen.split('|'),
    [VALUE, VALUE, VALUE, VALUE, PASSWORD, ''],
    'environment, command, health check, path, secret',
  )
  t.strictSame(await page(lab), ['one', 'one'])
  const logs = await lab.said('logs', 'shop', 'web')
  for (const index of [1, 2]) t.match(logs, new RegExp(`^web\\.${index} +\\| serving one$`, 'm'))
}

async function replace(t: Test, lab: Lab): Promise<void> {
  await lab.write({ 'shop/compose.yaml': composeOf('two') })
  const said = await lab.said(...DEPLOY)
  t.comment(said)
  t.match(said, /~ web +environment: WORD/)
  t.strictSame(await page(lab), ['two', 'two'], 'nginx has followed the new addresses')
  t.match(await lab.said('rollback', 'shop'), /shop runs revision 1\n$/)
  t.strictSame(await page(lab), ['one', 'one'])
}

async function secrets(t: Test, lab: Lab): Promise<void> {
  const count = (word: string) =>
    lab.lines(
      `sudo sh -c '{ journalctl --namespace="*" -a -o export; cat /run/fleet/units/*; } | grep -ac -e "$0" || :' ${word}`,
    )
  // The brackets keep the search's own line in sudo's journal from matching.
  t.strictSame(await count(`'${PASSWORD.slice(0, -1)}[a]'`), ['0', '0', '0'], 'in no unit and no journal')
  t.strictNotSame(await count("'DB_PASSWOR[D]'"), ['0', '0', '0'], 'although its name is')
  await lab.said('apps', '--json', 'shop')
  t.notMatch(lab.printed, PASSWORD, 'in no plan and no answer')
}

async function withoutEtcd(t: Test, lab: Lab): Promise<void> {
  const app = await lab.until('shop', 'its state', () => true)
  const { unit, machine } = app.services.find(({ name }) => name === 'front')!.instances[0]!
  await lab.lines('sudo systemctl stop etcd2')
  const said = await lab.orlop.said(
    machine!.name,
    `sudo systemctl restart appd ${unit} && systemctl is-active ${unit}`,
  )
  await lab.lines('sudo systemctl start etcd2')
  t.match(said, /^active/)
  await lab.untilReady('shop')
}

async function remove(t: Test, lab: Lab): Promise<void> {
  t.match(await lab.said('undeploy', '--yes', 'shop'), /shop is removed\n$/)
  const left =
    'pgrep -x appd; sudo ls /run/apps 2>/dev/null; docker ps -aq; docker network ls -q --filter label=orlop.app'
  await lab.orlop.until('nothing of apps', async () => (await lab.lines(left)).length === 0)
  t.strictSame(await lab.lines('systemctl is-active appd || :'), ['inactive', 'inactive', 'inactive'])
  t.equal(await lab.said('list-unit-files', '--no-legend'), '')
}

export const SHOP_STEPS = [
  ['values arrive byte for byte, after a job, on two machines', values],
  ['instances are replaced and rolled back behind nginx', replace],
  ['a marked password is in no unit, plan or journal', secrets],
  ['a container restarts while etcd is away', withoutEtcd],
  ['after the last app, no daemon, unit, network or copy is left', remove],
] as const
