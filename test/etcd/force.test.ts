// `--force-new-cluster` is left in a unit through reboots and power cuts, and is needed again later.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { ownFolder, Place, Program, until } from './lib/program.ts'

const FORCE = ['--force-new-cluster']

const lastLine = ({ log }: Program): string => log.trim().split('\n').at(-1)!
const serve = (programs: readonly Program[]) => Promise.all(programs.map(one => one.says('published')))
const killAll = (programs: readonly Program[]) => Promise.all(programs.map(one => one.kill()))
const write = (place: Place, key: string) => until(key, async () => (await place.set(key, 'kept')) < 300)

async function placesOf(count: number): Promise<Place[]> {
  const folder = await ownFolder(t)
  return Array.from({ length: count }, (_, at) => new Place(`n${at + 1}`, folder))
}

t.test('the flag stays after it has done its work', async t => {
  const places = await placesOf(3)
  const [n1, n2, n3] = places as [Place, Place, Place]
  const before = n1.start(t, [])
  await before.says('published')
  await before.kill()
  const unit = [...FORCE, '--strict-reconfig-check=false']
  const first = n1.start(t, unit)
  await first.says('published')
  const others: Program[] = []
  for (const place of [n2, n3]) {
    const body = JSON.stringify({ peerURLs: [place.peerUrl] })
    await until('member add', async () => (await n1.ask('POST', '/v2/members', body)).status === 201)
    const cluster = places.slice(0, others.length + 2).map(({ entry }) => entry)
    others.push(place.start(t, ['--initial-cluster', cluster.join(), '--initial-cluster-state', 'existing']))
    await serve(others)
  }
  await first.kill()
  await write(n2, '/a')
  await killAll(others)

  const afterCut = n1.start(t, unit)
  await afterCut.says(/--force-new-cluster is ignored, .* remove .*force-new-cluster\.spent/)
  const back = [n2, n3].map(place => place.start(t, []))
  await serve([afterCut, ...back])
  t.equal(await n1.get('/a'), 'kept', 'a power cut loses no key')
  t.equal((await n1.members()).length, 3)

  await afterCut.kill()
  await write(n2, '/b')
  const reboot = new Program(t, 'daemons/etcd/main.ts', n1.flags, { ETCD_FORCE_NEW_CLUSTER: 'true' })
  t.equal(await reboot.ended(), 1)
  t.match(
    lastLine(reboot),
    /is refused while other members answer: n[23] .*, n[23] .* start without the flag/,
  )
  const mended = n1.start(t, [])
  await mended.says('published')
  t.equal(await n1.get('/b'), 'kept', 'nor does a reboot')

  await killAll([mended, ...back])
  const emergency = n1.start(t, FORCE)
  await emergency.says('published')
  t.match(emergency.log, /removes these members: n[23] \(\w+ http\S+\), n[23] /, 'a second emergency')
  t.equal(await n1.set('/c', '1'), 201)
})

t.test('systemd repeats a start that was refused', async t => {
  const places = await placesOf(2)
  const [n1] = places as [Place]
  const members = places.map(place =>
    place.start(t, ['--initial-cluster', places.map(one => one.entry).join()]),
  )
  await serve(members)
  await members[0]!.kill()
  t.equal(await n1.start(t, FORCE).ended(), 1)
  await members[1]!.kill()
  const repeated = n1.start(t, FORCE)
  await repeated.says('--force-new-cluster is ignored')
  await repeated.kill()
  await rm(join(n1.folder, 'member', 'force-new-cluster.spent'))
  await n1.start(t, FORCE).says('published')
  t.equal((await n1.members()).length, 1, 'it acts when a person has removed the mark')
})

t.test('two of five are left', async t => {
  const places = await placesOf(5)
  const [n1, n2] = places as [Place, Place]
  const cluster = ['--initial-cluster', places.map(({ entry }) => entry).join()]
  const members = places.slice(0, 3).map(place => place.start(t, cluster))
  await serve(members)
  await write(n1, '/a')
  await killAll([members[0]!, members[2]!])
  const refused = n1.start(t, FORCE)
  t.equal(await refused.ended(), 1)
  t.match(lastLine(refused), n2.peerUrl)
  t.match(
    lastLine(refused),
    'no majority: if the rest is lost for good, stop all other members and start again',
  )
  await members[1]!.kill()
  await n1.start(t, FORCE).says('published')
  t.equal(await n1.get('/a'), 'kept')
})
