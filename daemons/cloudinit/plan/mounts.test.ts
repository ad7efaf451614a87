import { readFileSync } from 'node:fs'
import t from 'tap'
import { compileConfig } from '../config.ts'
import { emitPlan } from '../ignition/emit.ts'
import { disksOf } from './mounts.ts'
import { VAR_FOLDERS, whyNoMountPoint } from './places.ts'

function compile(text: string, tellMissing = false) {
  return compileConfig(Buffer.from(text), { substitutes: {}, sshKeyName: 'a', keys: [], tellMissing })
}

function problems(text: string, isApplied = false): string[] {
  return compile(text, isApplied).findings.map(({ severity, message }) => `${severity}: ${message}`)
}

function butane(path: string, more = ''): string {
  const entry = `{device: /dev/vdb, format: ext4, path: ${JSON.stringify(path)}, with_mount_unit: true}`
  return `variant: flatcar\nversion: 1.1.0\nstorage:\n  filesystems:\n    - ${entry}\n${more}`
}

function cloudConfig(name: string, where: string): string {
  return `#cloud-config\ncoreos: {units: [{name: '${name}', content: "[Mount]\\nWhat=/dev/vdb\\nWhere=${where}"}]}`
}

t.test('mount points that can be mounted', async t => {
  for (const path of [
    '/mnt/data',
    '/media/a b/',
    '/srv',
    '/var/lib/docker',
    '/home/core',
    '/var/run/a',
    '/mnt/5%',
  ])
    t.strictSame(problems(butane(path)), [], path)
  t.strictSame(problems(cloudConfig('mnt-a\\x2db.mount', '/mnt/a-b')), [])
  t.match(compile(butane('/var/run/5%/')).plan.steps[1], {
    name: 'run-5\\x25.mount',
    content: /Where=\/run\/5%%\n/,
  })
})

t.test('one that cannot is a finding that names another, and keeps no key from being installed', async t => {
  const cases = {
    [butane('/data')]: 'nothing can be mounted on /data: the root is read-only; use /mnt/data',
    [butane('/home')]:
      'nothing can be mounted on /home: the system has mounted it; use a folder such as /home/NAME',
    [butane('/mnt/a/b', '  links: [{path: /var/mnt/a, target: /srv}]')]:
      'nothing can be mounted on /mnt/a/b: /var/mnt/a is a link; use its target',
    [butane('/mnt/a', '    - {device: /dev/vdc, format: ext4, path: /mnt/a}')]:
      '/mnt/a is the mount point of /dev/vdb already',
    [cloudConfig('data.mount', '/data')]:
      'nothing can be mounted on /data: the root is read-only; use /mnt/data',
    [cloudConfig('var-run-a.mount', '/var/run/a')]:
      'nothing can be mounted on /var/run/a: it is behind a link; use /run/a',
    [cloudConfig('mnt-a-b.mount', '/mnt/a-b')]: 'the unit for /mnt/a-b must be named mnt-a\\x2db.mount',
  }
  for (const [text, message] of Object.entries(cases)) t.strictSame(problems(text), [`warning: ${message}`])
  t.strictSame(problems(butane('/data'), true), [], 'the step says it when it fails')
  t.strictSame(problems(butane('/mnt/a\nType=b')), [
    'error: device, path and mount options must each be one line',
  ])
})

t.test('Ignition has a path beside a unit, as Butane writes it', async t => {
  const { text, mistakes } = emitPlan(compile(butane('/mnt/data')).plan, 'ignition')
  t.strictSame(mistakes, [])
  const points = disksOf(compile(text).plan).flatMap(({ step, points }) =>
    points.map(({ unit }) => [step.path, unit?.step.name]),
  )
  t.strictSame(points, [['/mnt/data', 'mnt-data.mount']])
})

t.test("the rules follow the image's layout", async t => {
  const layout: Record<'directories' | 'links', { path: string }[]> = JSON.parse(
    readFileSync(new URL('../../../image/layout.json', import.meta.url), 'utf8'),
  )
  for (const folder of VAR_FOLDERS)
    t.ok(
      layout.directories.some(({ path }) => `/${path}` === folder),
      folder,
    )
  for (const { path } of layout.links.filter(({ path }) => !path.startsWith('etc/')))
    if (whyNoMountPoint(`/${path}/a`) === undefined) t.fail(`/${path} is a link that places.ts does not know`)
})
