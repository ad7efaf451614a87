// Mirrors that misbehave as real ones do. A row has one habit for each address of `MIRROR`.
import { gzipSync } from 'node:zlib'
import { ARCH, CHANNEL_TYPE } from '../../../update-engine/release/channel.ts'
import { channelPath, rootPath } from '../../../update-engine/release/places.ts'
import { testCertificate } from '../tls/certificates.ts'
import { makeKey, seal, type TestKey } from './mirror.ts'
import { SECRET, type Stock, type Trial } from './trial.ts'
import { type Habit, serveFiles, WELL, type Web } from './web.ts'

interface Row {
  name: string
  habits: Habit[]
  /** The first mirror refuses connections, or has a certificate that nobody has signed. */
  first?: 'closed' | 'unsigned'
  /** Changes the address of the first mirror. */
  address?: (url: string) => string
  settings?: string
  /** The first mirror may get this many requests. */
  requestsMax?: number
}

const CHANNEL = channelPath('stable')
const DAY_MS = 86_400_000
const GZIP = { 'Content-Encoding': 'gzip' }
const PAGE = Buffer.from(`<!DOCTYPE html><title>Welcome</title>${' '.repeat(5000)}`)
const LOGIN = `Basic ${Buffer.from(`joe:${SECRET}`).toString('base64')}`

const status =
  (code: number, headers = {}): Habit =>
  ({ response }) =>
    response.writeHead(code, headers).end()
const whole: Habit = ({ response, file }) => response.writeHead(file ? 200 : 404).end(file)
const page: Habit = ({ give }) => give(PAGE, { 'Content-Type': 'text/html' })
const cut: Habit = ({ give, file }) => give(file?.subarray(0, file.length >> 1))
const damaged: Habit = ({ give, file }) =>
  give(file && Buffer.from(file.map((byte, at) => (at % 999 === 9 ? ~byte : byte))))
const missingAs =
  (habit: Habit): Habit =>
  asked =>
    (asked.file ? WELL : habit)(asked)
const at =
  (paths: RegExp, habit: Habit): Habit =>
  asked =>
    (paths.test(asked.path) ? habit : WELL)(asked)
const having =
  (files: ReadonlyMap<string, Buffer>): Habit =>
  ({ give, path, file }) =>
    give(files.get(path) ?? file)
const guarded: Habit = asked => (asked.request.headers.authorization === LOGIN ? WELL : status(401))(asked)

/** `atFirst` has a habit at the first request for each file. */
function atFirst(habit: Habit): Habit {
  const seen = new Set<string>()
  return asked => (seen.size < seen.add(asked.path).size ? habit : WELL)(asked)
}

/** `loneRows` lists mirrors that are enough by themselves. */
function loneRows(): Row[] {
  const alone = (name: string, habit: Habit, more: Partial<Row> = {}): Row => ({
    name,
    habits: [habit],
    ...more,
  })
  const signed: Habit = asked => {
    if (asked.request.url!.includes('?')) return WELL(asked)
    return status(302, { Location: `/${asked.path}?X-Amz-Signature=${SECRET}` })(asked)
  }
  const broken: Habit = ({ response }) => response.writeHead(200).write('x', () => response.destroy())
  return [
    alone('a good one', WELL),
    alone('S3: 403 for a missing file', missingAs(status(403))),
    alone('a web page for a missing file', missingAs(page)),
    alone('403 without a User-Agent', asked =>
      (asked.request.headers['user-agent'] ? WELL : status(403))(asked),
    ),
    alone('521, 522 and 530 now and then', asked => {
      const code = { 2: 521, 6: 522, 12: 530 }[asked.count]
      return (code === undefined ? WELL : status(code))(asked)
    }),
    alone('429 with Retry-After', at(/\.img$/, atFirst(status(429, { 'Retry-After': '2' })))),
    alone('a connection that breaks', at(/\.img$/, atFirst(broken))),
    alone('another ETag at each request', ({ give, file, count }) => give(file, { ETag: `"${count}"` })),
    alone('200 for every range', whole, { requestsMax: 13 }),
    alone('a cold cache: 200 for the first range', atFirst(whole)),
    alone('gzip and 200, unasked', ({ response, file }) =>
      response.writeHead(file ? 200 : 404, GZIP).end(gzipSync(file ?? '')),
    ),
    alone('ranges of files stored as gzip', ({ give, file }) => give(file && gzipSync(file), GZIP)),
    alone('text/html for every file', ({ give, file }) => give(file, { 'Content-Type': 'text/html' })),
    alone('redirects to signed addresses', signed),
    alone(
      'a signed query in MIRROR',
      asked => (asked.request.url!.endsWith(SECRET) ? WELL : status(403))(asked),
      {
        address: url => `${url}?sig=${SECRET}`,
      },
    ),
    alone('a password in MIRROR', guarded, { address: url => url.replace('//', `//joe:${SECRET}@`) }),
    alone('DOWNLOAD_PASSWORD', guarded, { settings: `DOWNLOAD_USER=joe\nDOWNLOAD_PASSWORD=${SECRET}\n` }),
  ]
}

/** `pairRows` lists mirrors that need a second one. */
function pairRows({ mirror, offered, optional }: Stock): Row[] {
  const pair = (name: string, habit: Habit, more: Partial<Row> = {}): Row => ({
    name: `first of two: ${name}`,
    habits: [habit, WELL],
    ...more,
  })
  const time = (days: number): string => new Date(Date.now() + days * DAY_MS).toISOString()
  /** A machine that believes this channel fails, since no mirror has its 1.2.0. */
  const misleading = (change: object, key: TestKey = mirror.key): [string, Buffer] => {
    const releases = [offered, { ...offered, version: '1.2.0' }]
    const rest = {
      created: time(-1),
      expires: time(1),
      minRollbackIndex: 0,
      releases,
      revoked: [],
      ...change,
    }
    return [
      CHANNEL,
      seal(CHANNEL_TYPE, { type: 'channel', channel: 'stable', arch: ARCH, version: 200, ...rest }, [key]),
    ]
  }
  const channel = (change: object, key?: TestKey): Habit => having(new Map([misleading(change, key)]))
  const fresh = makeKey()
  const role = ({ id }: TestKey): object => ({ keyids: [id], threshold: 1 })
  const roles = { root: role(mirror.key), release: role(mirror.key), channel: role(fresh) }
  const root: [string, Buffer] = [rootPath(2), mirror.rootDocument(2, [mirror.key, fresh], { roles })]
  const rotated = having(new Map([root, misleading({ version: 101, releases: [offered] }, fresh)]))
  const torn = new Map([...optional].map(([path, bytes]) => [path, bytes.subarray(1)]))
  return [
    pair('refuses connections', WELL, { first: 'closed' }),
    pair('a bad certificate', WELL, { first: 'unsigned' }),
    pair('522 for everything', status(522), { requestsMax: 4 }),
    pair('429 for an hour', status(429, { 'Retry-After': '3600' }), { requestsMax: 1 }),
    pair('wants another password', status(401)),
    pair('a login page for everything', page),
    pair('redirects in a circle', asked => status(302, { Location: `/${asked.path}` })(asked)),
    pair('empty', status(404)),
    pair('has only the channel yet', at(/^release/, status(404))),
    pair('lacks the image', at(/\.img$/, status(403))),
    pair('half of the image', at(/\.img$/, cut)),
    pair('half of the initrd', at(/initrd$/, cut)),
    pair('half of each file', cut),
    pair('a torn patch and list of pieces', WELL, { habits: [having(torn), having(optional)] }),
    pair('a damaged root', having(new Map([[root[0], root[1].subarray(9)]]))),
    ...['stable.json', 'release.json', 'root.idx', 'root.img', 'vmlinuz', 'initrd'].map(name =>
      pair(`a damaged ${name}`, at(new RegExp(`${name}$`), damaged)),
    ),
    pair('an older channel, without a revocation', channel({ version: 99 })),
    pair('an expired channel', channel({ expires: time(-0.5) })),
    pair('a channel from the future', channel({ created: time(365), expires: time(372) })),
    pair('a channel of another key', channel({}, fresh)),
    pair('lacks the next root', WELL, { habits: [channel({}), rotated] }),
    pair('200 for ranges, above DOWNLOAD_MAX', whole, { settings: 'DOWNLOAD_MAX=1M\n' }),
  ]
}

/** `startMocks` starts the servers of all rows that need no other program. */
export async function startMocks(stock: Stock): Promise<Trial[]> {
  return await Promise.all([...loneRows(), ...pairRows(stock)].map(row => startRow(stock, row)))
}

async function startRow({ files }: Stock, row: Row): Promise<Trial> {
  const { name, habits, first, address = url => url, settings, requestsMax } = row
  const tls = first === 'unsigned' ? testCertificate('mirror', { isUnsigned: true }) : undefined
  const webs: Web[] = []
  for (const habit of habits) webs.push(await serveFiles(files, habit, webs.length === 0 ? tls : undefined))
  // The port stays taken on 127.0.0.1, so that no other row gets it, and nobody listens on it at this address.
  const own = address(first === 'closed' ? webs[0]!.url.replace('127.0.0.1', '127.0.0.2') : webs[0]!.url)
  return {
    name,
    mirror: [own, ...webs.slice(1).map(({ url }) => url)].join(','),
    settings,
    async finish(t) {
      for (const web of webs) web.close()
      const counts = webs.map(({ requests }) => requests.length)
      if (requestsMax !== undefined) t.ok(counts[0]! <= requestsMax, `${name}: ${counts[0]} requests`)
      return counts.join(' + ')
    },
  }
}
