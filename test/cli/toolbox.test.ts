// Tests the settings of toolbox, with a folder as the machine's root. test/vm/support.test.ts runs its container.

import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'

const OVERLAY = resolve(import.meta.dirname, '../../image/overlay')
const root = t.testdir({
  bin: { sudo: '#!/bin/sh\nshift; exec "$@"\n', systemctl: '#!/bin/sh\ncat "$HOME/unit$2"\n' },
  etc: { default: { toolbox: '' }, docker: {}, environment: 'NO_PROXY="last"\nhttp_proxy=http://last\n' },
  usr: { lib: { orlop: { toolbox: { run: '#!/bin/sh\nprintf "%s|" "$@"\n' } } } },
})
for (const path of ['bin/sudo', 'bin/systemctl', 'usr/lib/orlop/toolbox/run'])
  chmodSync(join(root, path), 0o755)

function bash(args: string[], more: Record<string, string> = {}): string {
  const env = { PATH: `${root}/bin:${process.env.PATH}`, HOME: root, ORLOP_TOOLBOX_ROOT: root, ...more }
  const { stdout, stderr, status } = spawnSync('bash', args, { env, encoding: 'utf8' })
  return `${stderr}${stdout}${status}`
}

function toolbox(settings: string, ...args: string[]): string {
  writeFileSync(join(root, '.toolboxrc'), settings)
  return bash([join(OVERLAY, 'usr/bin/toolbox'), ...args])
}

t.test('names of images', async t => {
  const digest = `sha256:${'a'.repeat(64)}`
  for (const [settings, image] of [
    ['', 'docker.io/library/debian:stable-slim'],
    ['TOOLBOX_DOCKER_IMAGE=fedora', 'docker.io/library/fedora:latest'],
    ['\ufeffTOOLBOX_DOCKER_IMAGE=me/box\r\n\r\nexport TOOLBOX_DOCKER_TAG="1.2"\r\n', 'docker.io/me/box:1.2'],
    ['TOOLBOX_DOCKER_IMAGE=index.docker.io/alpine', 'docker.io/library/alpine:latest'],
    [`TOOLBOX_DOCKER_IMAGE=hub:5000/box TOOLBOX_DOCKER_TAG=${digest}`, `hub:5000/box@${digest}`],
  ])
    t.equal(toolbox(settings!), `enter|${image}|root|0`)
})

t.test('arguments', async t => {
  t.match(toolbox('', 'echo', 'a b', '--help'), /\|root\|echo\|a b\|--help\|0$/)
  t.match(toolbox('', '-c', 'a b'), /\|root\|\/bin\/sh\|-c\|a b\|0$/)
  t.match(toolbox('', '--remove', '--all'), /^remove-all\|/)
  t.match(toolbox('(', '--help'), /^usage: toolbox .*\n0$/s)
  t.match(toolbox('', '--remove', 'fedora'), /^toolbox: invalid arguments .*\n2$/)
  t.match(toolbox('', '--rm'), /^toolbox: unknown option '--rm'.*\n2$/)
})

t.test('mistakes in the settings', async t => {
  for (const line of ['DOCKER_IMAGE=debian:12', 'DOCKER_IMAGE=../a', 'DOCKER_TAG=a/b', 'USER=-x'])
    t.match(toolbox(`TOOLBOX_${line}`), new RegExp(`^toolbox: invalid TOOLBOX_${line.split('=')[0]} '.*\n1$`))
  t.match(toolbox('\nA="'), /^toolbox: \S+\/.toolboxrc: line 2: .*\n1$/)
  t.match(
    toolbox('TOOLBOX_BIND=a TOOLBOX_IMAGE=b'),
    /TOOLBOX_BIND is not supported.*\n.*unknown setting TOOLBOX_IMAGE/,
  )
})

t.test("the user's settings win over the machine's", async t => {
  writeFileSync(join(root, 'etc/default/toolbox'), 'TOOLBOX_DOCKER_TAG=a\nTOOLBOX_USER=1:2\n')
  t.equal(toolbox('TOOLBOX_DOCKER_TAG=b'), 'enter|docker.io/library/debian:b|1:2|0')
})

const registry = (script: string, more = {}) =>
  bash(['-c', `root=$HOME; . ${OVERLAY}/usr/lib/orlop/toolbox/registry.sh; ${script}`], more)

t.test('proxies', async t => {
  const show = 'export_proxy; printenv http_proxy HTTPS_PROXY no_proxy'
  writeFileSync(join(root, 'unit--property=Environment'), 'A=1 "HTTPS_PROXY=http://me:a b@unit"\n')
  writeFileSync(join(root, 'unit--property=EnvironmentFiles'), '')
  t.equal(registry(show), 'http://last\nhttp://me:a b@unit\nlast\n0')
  writeFileSync(join(root, 'unit--property=EnvironmentFiles'), `${root}/file (ignore_errors=yes)\n`)
  writeFileSync(join(root, 'file'), 'no_proxy=file')
  t.equal(registry(show, { https_proxy: 'http://own' }), 'http://last\nhttp://own\nfile\n0')
})

t.test("Docker's settings", { skip: spawnSync('jq', ['-V']).status !== 0 && 'needs jq' }, async t => {
  const settings = {
    proxies: { 'http-proxy': 'http://docker' },
    'registry-mirrors': ['https://mirror:1/'],
    'insecure-registries': ['mirror:1'],
  }
  writeFileSync(join(root, 'etc/docker/daemon.json'), JSON.stringify(settings))
  t.equal(registry('export_proxy; printenv http_proxy'), 'http://docker\n0')
  t.equal(registry('hosts_folder quay.io ~/hosts'), `${root}/etc/docker/certs.d\n0`)
  t.equal(registry('hosts_folder docker.io ~/hosts'), `${root}/hosts\n0`)
  t.equal(
    readFileSync(join(root, 'hosts/docker.io/hosts.toml'), 'utf8'),
    '[host."https://mirror:1"]\n  capabilities = ["pull", "resolve"]\n  skip_verify = true\n',
  )
  t.equal(
    registry('mkdir -p ~/etc/containerd/certs.d/docker.io; hosts_folder docker.io ~/hosts'),
    `${root}/etc/containerd/certs.d\n0`,
  )
})
