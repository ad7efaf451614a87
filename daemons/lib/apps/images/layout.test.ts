import t from 'tap'
import { partsOf } from './layout.ts'

const blob = name => `blobs/sha256/${name}`
const to = (name, platform) => ({ digest: `sha256:${name}`, platform })
const partsIn = (files, arch = undefined) =>
  partsOf({ has: name => name in files, json: async name => files[name] }, arch)
const parts = name => ({ config: blob(`${name}-config`), layers: [blob(`${name}-layer`)] })
const image = (name, os, architecture) => ({
  [blob(name)]: { config: to(`${name}-config`), layers: [to(`${name}-layer`)] },
  [blob(`${name}-config`)]: { os, architecture },
  [blob(`${name}-layer`)]: {},
})

/** The output of `docker save` with containerd's store on ARM. */
const saved = () => ({
  'manifest.json': [{ Config: blob('arm-config'), Layers: [blob('arm-layer')] }],
  'index.json': { manifests: [to('index')] },
  [blob('index')]: {
    manifests: [to('arm'), to('never-pulled'), to('attestation'), to('v3', { variant: 'v3' }), to('amd')],
  },
  ...image('arm', 'linux', 'arm64'),
  ...image('attestation', 'unknown', 'unknown'),
  ...image('v3', 'linux', 'amd64'),
  ...image('amd', 'linux', 'amd64'),
})

t.test('of an image for several platforms, that of the machines is taken', async t => {
  t.strictSame(await partsIn(saved()), parts('amd'))
  const manifests = [to('amd'), to('v9', { variant: 'v9' }), to('arm', { variant: 'v8' })]
  const onPc = {
    ...saved(),
    ...image('v9', 'linux', 'arm64'),
    'manifest.json': [{ Config: blob('amd-config'), Layers: [blob('amd-layer')] }],
    [blob('index')]: { manifests },
  }
  t.strictSame(await partsIn(onPc, 'arm64'), parts('arm'))
})

t.test('manifest.json counts if it fits, or if the index has nothing better', async t => {
  const fitting = { ...saved(), [blob('arm-config')]: { os: 'linux', architecture: 'amd64' } }
  t.strictSame(await partsIn({ ...fitting, [blob('arm')]: { config: to('arm-config') } }), parts('arm'))
  for (const lacking of ['index.json', blob('amd-layer')]) {
    const { [lacking]: _, ...files } = saved()
    t.strictSame(await partsIn(files), parts('arm'), lacking)
  }
  for (const manifests of [null, [to('index')]])
    t.strictSame(await partsIn({ ...saved(), [blob('index')]: { manifests } }), parts('arm'))
})
