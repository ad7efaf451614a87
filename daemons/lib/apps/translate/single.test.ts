// Services that count on being one container on one machine, as under Compose.

import t from 'tap'
import { bind, revisionOf, translationOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { oneOffRequest, requestOf } from './request.ts'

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

t.test("an app with Docker's socket is told how Docker knows its containers", async t => {
  const notesWith = (volumes, name) =>
    translationOf({ runner: { container_name: name, hostname: name, volumes }, db: {} }).notes.filter(note =>
      /container_name|hostname/.test(note),
    )
  const socket = [bind('/var/run/docker.sock', '/var/run/docker.sock')]
  const names =
    "unlike in Compose, Docker's socket knows a container only as shop.SERVICE.rN.I, so docker exec or inspect by a container_name or shop-SERVICE-1 fails. Find it by docker ps -q -f label=com.docker.compose.project=shop -f label=com.docker.compose.service=SERVICE"
  t.strictSame(notesWith(socket, 'runner'), [names])
  t.strictSame(notesWith(socket, 'exc1'), [
    names,
    'if runner looks for its own container by its host name, give it hostname: runner',
    "nor does Docker's filter name= find the container_name (runner)",
  ])
  t.strictSame(notesWith([], 'exc1'), [])
})

t.test("a container has Compose's labels, which are no part of its version", async t => {
  const revision = revisionOf({ web: {} })
  const [service] = revision.services
  const composed = ({ Labels }) =>
    Object.entries(Labels).flatMap(
      ([key, value]) => /^com\.docker\.compose\.(.*)/.exec(`${key}=${value}`)?.[1] ?? [],
    )
  const own = ['project=shop', 'service=web']
  t.strictSame(composed(requestOf(revision, service, 2)), [...own, 'oneoff=False', 'container-number=2'])
  const order = { command: [], variables: [], user: '' }
  t.strictSame(composed(oneOffRequest('shop', service, 'run-1', order)), [...own, 'oneoff=True'])
  t.strictSame(composed(service.container), [])
})
