// A real kube-apiserver on three members, which are killed in turn.

import t, { type Test } from 'tap'
import { ApiServer } from './lib/kubernetes.ts'
import { Resource } from './lib/resource.ts'
import { findProgram, Stage } from './lib/stage.ts'

/** This many writes of each kind must succeed at each step. */
const WRITES = 20
const FLAGS = [
  // Each watch of ConfigMaps is then a watch of etcd, and each page a range. Secrets come from the server's cache.
  '--watch-cache-sizes=configmaps#0',
  '--etcd-compaction-interval=15s',
]

const program = process.env.ORLOP_KUBE_APISERVER || findProgram('kube-apiserver')
const skip =
  program === undefined &&
  "needs kube-apiserver on PATH or in ORLOP_KUBE_APISERVER; conda-forge's kubernetes-server has it"

t.setTimeout(0)

t.test('kube-apiserver', { skip }, async t => {
  const stage = await Stage.open(t, 3)
  const server = await ApiServer.start(t, stage, program!, FLAGS)
  const resources = ['configmaps', 'secrets'].map(kind => new Resource(server, kind))
  t.teardown(() => Promise.all(resources.map(resource => resource.close())))
  const writesGoOn = async (): Promise<void> => {
    const goals = resources.map(({ acknowledged }) => acknowledged.length + WRITES)
    await stage.until('writes', () =>
      resources.every(({ acknowledged }, at) => acknowledged.length >= goals[at]!),
    )
  }

  for (const resource of resources) await resource.begin()
  await writesGoOn()
  await stage.killEach(writesGoOn)
  await writesGoOn()
  for (const resource of resources) await resource.stopWriting()
  for (const resource of resources) await t.test(resource.path, t => checkWatch(t, stage, server, resource))

  await t.test('a list from the cache needs the progress of a watch without events', async t => {
    const counted = async (): Promise<number> => {
      const line =
        /^apiserver_watch_cache_consistent_read_total\{fallback="false",.*"podtemplates",success="true"\} (\d+)/m
      return Number(line.exec(await server.text('/metrics'))?.[1] ?? 0)
    }
    const before = await counted()
    t.strictSame((await server.call('GET', '/api/v1/podtemplates')).items, [])
    t.equal(await counted(), before + 1, 'it did not fall back to etcd')
  })

  await t.test('an event, which has a lease', async t => {
    const path = '/api/v1/namespaces/default/events'
    const { metadata } = await server.call('POST', path, {
      metadata: { name: 'one' },
      involvedObject: { namespace: 'default' },
    })
    t.strictSame((await server.call('GET', `${path}/one`)).metadata.resourceVersion, metadata.resourceVersion)
  })

  await t.test('the server compacts, and tells its clients so', async t => {
    const { path, acknowledged } = resources[0]!
    const old = `${path}?resourceVersionMatch=Exact&resourceVersion=${acknowledged[0]!.version}`
    const { message } = await stage.until('a compaction', () =>
      server.call('GET', old).then(
        () => undefined,
        (error: Error) => error,
      ),
    )
    t.match(message, /: 410 .*too old/)
  })
  t.strictSame(stage.accidents, [])
})

async function checkWatch(t: Test, stage: Stage, server: ApiServer, resource: Resource): Promise<void> {
  const { path, heard, acknowledged, errors } = resource
  await server.call('POST', path, { metadata: { name: 'last' } })
  await stage.until('the last change', () => heard.at(-1)?.name === 'last' || errors.length > 0)
  t.strictSame(errors, [], 'the watch never had to start over')
  const versions = heard.map(({ version }) => version)
  t.strictSame(
    versions,
    [...new Set(versions)].sort((a, b) => a - b),
    `${heard.length} changes came in order, and once`,
  )
  const wanted = new Set(acknowledged.map(({ version }) => version))
  t.strictSame(
    heard.filter(({ version }) => wanted.has(version)),
    acknowledged,
    'each acknowledged write is among them',
  )
  t.strictSame(resource.replay(), await resource.list(), 'they add up to the list')
}
