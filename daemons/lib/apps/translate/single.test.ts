// Services that count on being one container on one machine, as under Compose.

import t from 'tap'
import { bind, revisionOf, translationOf, volume } from '../../../../test/lib/apps/revisions.ts'

const port = (number: number, host_ip = '') => ({ target: number, published: `${number}`, host_ip })

t.test('a named worker stops first, and one that is called does not', async t => {
  const clock = { container_name: 'clock' }
  const reasonWith = (more = {}, others = {}) =>
    revisionOf({ clock: { ...clock, ...more }, ...others }).services[0].stopsFirst
  t.equal(reasonWith(), 'it has a container_name and no port')
  t.equal(reasonWith({ ports: [port(8000)] }), '')
  t.equal(reasonWith({ expose: ['8000'] }), '')
  t.equal(reasonWith({ deploy: { update_config: { order: 'start-first' } } }), '')
  t.equal(reasonWith({}, { web: { depends_on: { clock: { condition: 'service_started' } } } }), '')
  const running = revisionOf({ clock })
  running.services[0].stopsFirst = ''
  t.equal(revisionOf({ clock }, { running }).services[0].since, 1, 'one that runs is not restarted')
})

t.test("Docker publishes a mail server's port 25, unless the proxy has it already", async t => {
  const mail = { ports: [port(25), port(993)], volumes: [volume('mail', '/var/mail')] }
  const proxied = (service, options = {}) =>
    revisionOf({ mail: service }, options).ports.map(({ published }) => published)
  const { revision, notes } = translationOf({ mail })
  t.strictSame(revision.services[0].container.HostConfig.PortBindings, {
    '25/tcp': [{ HostIp: '', HostPort: '25' }],
  })
  t.match(notes.join('\n'), /port 25 of mail has mode: host.*MX record/)
  t.strictSame(proxied(mail), [993])
  t.strictSame(proxied(mail, { running: revision }), [993])
  t.strictSame(proxied({ ...mail, ports: [port(25, '127.0.0.1')] }), [25])
  t.strictSame(proxied(mail, { running: revisionOf({ mail: { ports: mail.ports } }) }), [25, 993])
})

t.test("an app with Docker's socket is told that Docker lacks its container_name", async t => {
  const notesWith = volumes =>
    translationOf({ runner: { container_name: 'runner', volumes } }).notes.join('\n')
  const told = /does not know a container_name.*\(runner\)/
  t.match(notesWith([bind('/var/run/docker.sock', '/var/run/docker.sock')]), told)
  t.notMatch(notesWith([]), told)
})
