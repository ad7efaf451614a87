// The real Compose reads small files of our own. ORLOP_COMPOSE names the folder of another docker-compose.

import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { loginHash } from '#lib/apps/ingress/rules.ts'
import { NO_CHOICES } from '#lib/apps/translate/choices.ts'
import { printOf, unitsText } from '#lib/apps/translate/print.ts'
import { translate } from '#lib/apps/translate/translate.ts'
import { appRoutes } from '../../build/cluster/host/reach.ts'
import { readProject } from '../../daemons/fleetctl/apps/host/project.ts'
import { lookAt } from '../../daemons/fleetctl/apps/host/project-sources.ts'
import { findCompose } from '../compat/lib/compose.ts'
import { ownFolder } from '../etcd/lib/program.ts'
import { useEnvironment } from '../lib/environment.ts'

const PATH = process.env.ORLOP_COMPOSE ?? (await findCompose())
const ODD = 'marked $A $$ %n "q" \'s\' \\n\\ \n é'
const ONE = 'services: {web: {image: x}}'

async function folderWith(t, files) {
  const folder = await ownFolder(t)
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(folder, name)), { recursive: true })
    fs.writeFileSync(join(folder, name), text)
  }
  return folder
}

async function read(cwd, options = {}, env = {}) {
  const { project, warnings } = await readProject(
    { files: [], name: 'shop', profiles: [], envFiles: [], cwd, ...options },
    { PATH, ...env },
  )
  const translation = translate({ project, choices: NO_CHOICES, number: 1, dataPaths: [], images: {} })
  return { project, warnings, ...translation, printed: printOf(translation) }
}

t.test('values arrive byte for byte, and stay out of units and notes', async t => {
  const written = ODD.replaceAll('$', '$$$$')
  const path = 'a$b %n "é"\\'
  const web = {
    image: 'x',
    env_file: 'web.env',
    environment: { WRITTEN: written, PASSED: null, UNSET: null },
    command: ['echo', written],
    healthcheck: { test: written },
    labels: { note: written },
    volumes: [
      { type: 'bind', source: `./${path.replace('$', '$$$$')}`, target: `/${path.replace('$', '$$$$')}` },
    ],
    secrets: ['passed', 'dotenv'],
    configs: ['inline'],
  }
  const secrets = { passed: { environment: 'PASSED' }, dotenv: { environment: 'DOTENV' } }
  const cwd = await folderWith(t, {
    'compose.yaml': JSON.stringify({ services: { web }, secrets, configs: { inline: { content: written } } }),
    'web.env': "FILE='marked $A $$'\n",
    '.env': "DOTENV='marked $$ too'\n",
    [path]: ODD,
  })
  const { revision, printed, refusals, notes } = await read(cwd, {}, { PASSED: ODD })
  t.strictSame(refusals, [])
  const { Env, Cmd, Healthcheck, Labels } = printed.containers['shop.web.r1.1']
  t.strictSame(Env, ['FILE=marked $A $$', `PASSED=${ODD}`, `WRITTEN=${ODD}`])
  t.strictSame([Cmd, Healthcheck.Test, Labels.note], [['echo', ODD], ['CMD-SHELL', ODD], ODD])
  t.strictSame(
    Object.fromEntries(
      revision.services[0].files.map(({ target, entries }) => [
        target,
        Buffer.from(entries[0].content, 'base64').toString(),
      ]),
    ),
    { [`/${path}`]: ODD, '/run/secrets/passed': ODD, '/run/secrets/dotenv': 'marked $$ too', '/inline': ODD },
  )
  t.notMatch(unitsText(printed) + notes.join(), 'marked')
})

t.test('the short syntax means the same in each version of Compose', async t => {
  const text = `services:
  web:
    image: x
    entrypoint: ""
    ports: ["8000-8001:80-81", "[::1]:70:70", "53:53/udp"]
    extra_hosts: ["host:host-gateway"]
    devices: ["/dev/a:/dev/b:r"]
    mem_limit: 1g
    cpus: 0.1
    ulimits: {core: 0}
    volumes: ["db:/db:nocopy", "./data:/data:z", "/anonymous"]
    configs: [{source: c, mode: 0440}]
volumes: {db: }
configs: {c: {content: x}}
`
  const { revision, refusals } = await read(await folderWith(t, { 'compose.yaml': text }))
  t.strictSame(refusals, [])
  const [{ container, data, files }] = revision.services
  const { PortBindings, ExtraHosts, Devices, Memory, NanoCpus, Ulimits } = container.HostConfig
  t.strictSame(
    revision.ports.map(({ address, published, target }) => `${address} ${published} ${target}`),
    [' 8000 80', ' 8001 81', '::1 70 70'],
  )
  t.strictSame(
    {
      entrypoint: container.Entrypoint,
      mode: files[0].entries[0].mode,
      PortBindings,
      ExtraHosts,
      Devices,
      Memory,
      NanoCpus,
      Ulimits,
    },
    {
      entrypoint: [],
      mode: 0o440,
      PortBindings: { '53/udp': [{ HostIp: '', HostPort: '53' }] },
      ExtraHosts: ['host:host-gateway'],
      Devices: [{ PathOnHost: '/dev/a', PathInContainer: '/dev/b', CgroupPermissions: 'r' }],
      Memory: 2 ** 30,
      NanoCpus: 1e8,
      Ulimits: [{ Name: 'core', Soft: 0, Hard: 0 }],
    },
  )
  t.strictSame(data, ['volume shop_db', '/var/lib/apps/shop/project/data', 'volume shop_web_anonymous'])
})

t.test('files, profiles and env files go to Compose, and its warnings come back', async t => {
  const cwd = await folderWith(t, {
    'sub/compose.yaml':
      'services: {web: {image: "x:$TAG$NONE", mac_address: "02:00:00:00:00:01"}, tool: {image: x, profiles: [p]}}',
    'sub/compose.override.yaml': 'services: {web: {image: over}}',
    'cluster.yaml': 'services: {web: {mac_address: !reset null}}',
    'other.env': 'TAG=7',
  })
  const images = ({ revision }) => revision.services.map(({ image }) => image.name)
  const given = await read(cwd, {
    files: ['sub/compose.yaml', 'cluster.yaml'],
    profiles: ['p'],
    envFiles: ['other.env'],
    name: undefined,
  })
  t.strictSame(
    [given.project.name, given.project.folder, images(given)],
    ['sub', join(cwd, 'sub'), ['x', 'x:7']],
  )
  t.strictSame(given.warnings, ['The "NONE" variable is not set. Defaulting to a blank string.'])
  const { services } = (await read(join(cwd, 'sub'))).project.compose
  t.strictSame(
    Object.values(services).map(({ image }) => image),
    ['over'],
    'the override, and no profile',
  )
})

t.test('one name is one image, and a service without its sources is pulled', async t => {
  const cwd = await folderWith(t, {
    'compose.yaml': `services:
  web: {build: {context: ., tags: [extra]}, image: example/shop}
  worker: {image: "docker.io/example/shop:latest"}
  cron: {image: extra}
  api: {build: lower}
  tool: {image: shop-api}
  inline: {build: {dockerfile_inline: FROM x}, image: inline}
  remote: {build: "https://git.example/remote.git", image: remote}
  absent: {build: absent, image: "example/absent:1"}
`,
    Dockerfile: '',
    'lower/dockerfile': '',
  })
  const { printed } = await read(cwd)
  const built = name => `localhost/shop/${name}:unbuilt`
  t.strictSame(
    Object.fromEntries(
      Object.entries(printed.containers).map(([name, { Image }]) => [name.split('.')[1], Image]),
    ),
    {
      absent: 'example/absent:1',
      api: built('api'),
      cron: built('web'),
      inline: built('inline'),
      remote: built('remote'),
      tool: built('api'),
      web: built('web'),
      worker: built('web'),
    },
  )
  t.strictSame(printed.notes, [
    `absent is not built, since ${cwd}/absent/Dockerfile is missing: example/absent:1 is pulled`,
    'other services run the image that api builds (tool)',
    'other services run the image that web builds (cron, worker)',
  ])
})

t.test('each failure is one line that says what to do', async t => {
  const cwd = await folderWith(t, {
    'compose.yaml': ONE,
    'below/bad.yaml': 'services: {web: {image: x, depends_on: [db]}}',
    'old/docker-compose': '#!/bin/sh\necho 2.9.0\n',
  })
  fs.chmodSync(join(cwd, 'old/docker-compose'), 0o755)
  await t.rejects(read(join(cwd, 'below')), { name: 'UserError', message: /has none of compose\.yaml/ })
  await t.rejects(read(cwd, { files: ['below/bad.yaml'] }), { message: /^Compose: .*undefined service.*$/ })
  await t.rejects(read(cwd, {}, { PATH: cwd }), {
    message: 'Docker Compose is missing',
    hint: /2\.26 or newer/,
  })
  await t.rejects(read(cwd, {}, { PATH: join(cwd, 'old') }), { message: 'Docker Compose 2.9 is too old' })
})

t.test('a source is read only if it can be sent', async t => {
  const cwd = await folderWith(t, {
    'empty/a/.gitkeep': '',
    'empty/.git/HEAD': 'x',
    'conf/run': 'x',
    'huge/a': '',
    'huge/b': 'x',
    'out/a': 'x',
    'pipe/a': 'x',
  })
  fs.chmodSync(join(cwd, 'conf/run'), 0o750)
  fs.symlinkSync('run', join(cwd, 'conf/link'))
  fs.symlinkSync('../conf', join(cwd, 'out/link'))
  fs.truncateSync(join(cwd, 'huge/a'), 1e10)
  execFileSync('mkfifo', [join(cwd, 'pipe/p')])
  const look = name => lookAt(join(cwd, name))
  t.equal((await look('nothing')).kind, 'missing')
  t.equal((await look('empty')).isEmpty, true)
  const { uid, gid, mode } = fs.statSync(join(cwd, 'huge'))
  const owner = uid + gid > 0 && { owner: { uid, gid } }
  t.strictSame((await look('conf')).entries.slice(1), [
    { path: 'link', kind: 'link', mode: 0o777, content: 'run' },
    { path: 'run', kind: 'file', mode: 0o750, ...owner, content: 'eA==' },
  ])
  t.strictSame(await look('huge'), {
    kind: 'folder',
    isEmpty: false,
    bytes: 1e10,
    ownership: { uid, gid, mode: mode & 0o7777 },
  })
  t.equal((await look('out')).problem, 'the link link leaves it')
  t.equal((await look('pipe')).problem, 'p is a device, a socket or a pipe')
})

t.test('x-routes arrives with its variables, and an unset one opens nothing', async t => {
  const routes = `x-routes:
  - from: admin.orlop.org
    to: web:80
    compress: \${COMPRESS:-true}
    allow: \${OFFICE}
    users: ["ann:\${PASSWORD}"]`
  const cwd = await folderWith(t, { 'compose.yaml': `services: {web: {image: x}}\n${routes}` })
  const PASSWORD = ODD.replace('\n', '')
  const { revision } = await read(cwd, {}, { OFFICE: '192.0.2.0/24,::1', PASSWORD })
  const [{ guard, isCompressed }] = revision.ruledRoutes
  t.strictSame([isCompressed, guard.allow], [true, ['192.0.2.0/24', '::1']])
  t.strictSame(guard.logins.hashes, [loginHash(`ann:${PASSWORD}`, guard.logins.salt)])
  t.match((await read(cwd)).refusals, [/, allow: it is empty/, /, users: item 1 has an empty password/])
})

t.test('the advice on DNS gets the routes of the file and of the flags', async t => {
  useEnvironment(t, { ...process.env, PATH: `${PATH}:${process.env.PATH}` })
  const routes = 'x-routes: [{from: www.a.test, redirect: a.test}, {from: "http://*.a.test", to: "web:80"}]'
  const cwd = await folderWith(t, { 'compose.yaml': `name: shop\nservices: {web: {image: x}}\n${routes}` })
  const words = ['--route', 'a.test=web:80', '--acme', 'https://ca.test', join(cwd, 'compose.yaml')]
  t.strictSame(await appRoutes(words), [
    'https://a.test=web:80',
    'https://www.a.test=redirect to https://a.test',
    'http://*.a.test=web:80',
  ])
})

t.test('x-routes that Compose would drop or cut short are refused', async t => {
  const routes = 'x-routes: [{from: a.test, to: "web:80", users: ["ann:$PW"]}]'
  const reading = async (compose, env = '') =>
    read(await folderWith(t, { 'compose.yaml': compose, '.env': env }))
  await t.rejects(reading(`${ONE}\n${routes}`, 'PW=k$Xq'), /may cut a password short/)
  await t.rejects(reading(`${ONE}\n${routes.replace('PW', 'Xq!')}`), /may cut a password short/)
  const other = `services: {web: {image: x, command: echo $OTHER}}\n${routes}`
  t.match((await reading(other, "PW='k$Xq'")).warnings, [/"OTHER" variable is not set/])
  const nested = 'services:\n  web:\n    image: x\n    x-routes:\n      - {from: a.test, allow: [192.0.2.1]}'
  await t.rejects(reading(nested), /compose\.yaml:4: x-routes has no effect there/)
  await t.resolves(reading(nested.replace('from', 'own')))
})
