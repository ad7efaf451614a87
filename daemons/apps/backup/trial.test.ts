import t from 'tap'
import { after, bind, fileSource, revisionOf, volume } from '../../../test/lib/apps/revisions.ts'
import { isUsersKey } from './keys.ts'
import { isTriable, trialOf } from './trial.ts'

const DATA = ['volume shop_db', '/var/lib/apps/shop/project/up', '/etc/ntfy']
const sources = { '/projects/shop/db.conf': fileSource('x'), '/projects/shop/up': { kind: 'missing' } }
const db = (more = {}, ...mounts) =>
  revisionOf({ db: { volumes: [volume('db', '/data'), ...mounts], ...more }, other: {} }, { sources })
    .services[0]

t.test("a restore's test reaches neither the network nor the app's real data", async t => {
  const ports = [{ target: 53, published: '53', protocol: 'udp' }]
  const service = db(
    { ports },
    bind('./up', '/up'),
    bind('./db.conf', '/etc/db.conf'),
    volume('skipped', '/cache'),
    bind('/etc/ntfy', '/etc/ntfy'),
    { ...bind('/etc/localtime', '/etc/localtime'), read_only: true },
  )
  const { HostConfig, Labels, NetworkingConfig } = trialOf('shop', service, {
    folder: '/scratch',
    data: DATA,
  })
  t.equal(isTriable(service, DATA), true)
  t.strictSame(
    [HostConfig.NetworkMode, HostConfig.PortBindings, NetworkingConfig, Labels],
    ['none', undefined, undefined, { 'orlop.restore-test': 'shop' }],
  )
  t.strictSame(
    HostConfig.Mounts.map(({ Type, Source, Target }) => `${Type} ${Source} ${Target}`),
    [
      'bind /scratch/volumes/shop_db /data',
      'bind /scratch/paths/var/lib/apps/shop/project/up /up',
      'volume undefined /cache',
      'bind /scratch/run/apps/shop/files/db.r1/0 /etc/db.conf',
      'bind /scratch/paths/etc/ntfy /etc/ntfy',
    ],
  )
})

t.test('a service that could touch the backup machine, or needs another, is not started', async t => {
  const cases = {
    privileged: db({ privileged: true }),
    capability: db({ cap_add: ['SYS_ADMIN'] }),
    processes: db({ pid: 'host' }),
    socket: db({}, bind('/var/run/docker.sock', '/docker.sock')),
    dependent: db({ depends_on: after('other') }),
  }
  t.strictSame(
    Object.keys(cases).filter(name => isTriable(cases[name], DATA)),
    [],
  )
})

t.test("recover leaves out the old cluster's machines and locks", async t => {
  const names = [
    '/config/a',
    '/_orlop/mesh/secret',
    '/my/fleet/job/x',
    '/my/fleets',
    '/coreos.com/updateengine/rebootlock/semaphore',
    'plain',
  ]
  t.strictSame(
    names.filter(name => isUsersKey(name, '/my/fleet/')),
    ['/config/a', '/my/fleets', 'plain'],
  )
})
