// Tests how toolbox keeps its folders when something goes wrong, with a scripted ctr and a folder as the machine's root.

import { spawnSync } from 'node:child_process'
import { chmodSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import t from 'tap'

const RUN = resolve(import.meta.dirname, '../../image/overlay/usr/lib/orlop/toolbox/run')
/** `BROKEN` names the subcommand that fails. The command of `run` is run here, with the container's variables. */
const CTR = `#!/bin/bash
[ "$1 $2" = "$BROKEN" ] && { echo 'ctr: it broke' >&2; exit 1; }
case "$1 $2" in
  'containers info') echo '{"Spec": {"process": {"env": ["FROM_IMAGE=1"]}}}' ;;
  'images mount') mkdir -p "$4/etc"; echo root:x:0:0::/root:/bin/sh > "$4/etc/passwd" ;;
  run*)
    until [ "$1" = --rootfs ]; do
      case $1 in --pid-file) touch "$2" ;; --env-file) export $(cat "$2") ;; esac
      shift
    done
    exec "\${@:4}" ;;
esac
`
const root = t.testdir({
  bin: { ctr: CTR, systemctl: '#!/bin/sh\n', sync: '#!/bin/sh\n' },
  etc: { environment: 'HTTP_PROXY=http://proxy\n' },
})
for (const name of ['ctr', 'systemctl', 'sync']) chmodSync(join(root, 'bin', name), 0o755)

function run(args: string[], BROKEN = ''): string {
  const env = { PATH: `${root}/bin:${process.env.PATH}`, ORLOP_TOOLBOX_ROOT: root, BROKEN }
  const { stdout, stderr, status } = spawnSync(RUN, args, { env, encoding: 'utf8' })
  return `${stderr}${stdout}${status}`
}
const stored = () => readdirSync(join(root, 'var/lib/toolbox'))

t.test(
  'failures leave nothing behind',
  { skip: spawnSync('jq', ['-V']).status !== 0 && 'needs jq' },
  async t => {
    const enter = ['enter', 'hub/box:1', 'root']
    t.match(run(enter, 'containers list'), /^toolbox: containerd does not answer; .*\n1$/)
    t.match(run(enter, 'images pull'), /cannot download hub\/box:1: it broke; .*\n1$/)
    t.match(run(enter, 'images mount'), /cannot unpack hub\/box:1; .*\n1$/)
    t.strictSame(stored(), [])

    t.match(run([...enter, 'sh', '-c', 'echo $FROM_IMAGE $http_proxy; exit 7']), /\n1 http:\/\/proxy\n7$/)
    const files = join(root, 'var/lib/toolbox/hub+box:1/root')
    t.strictSame(
      readdirSync(files, { recursive: true }).sort(),
      ['dev', 'etc', 'etc/passwd', 'media', 'media/root', 'proc', 'run', 'sys'],
      'runc has no folder to create',
    )
    t.equal(run([...enter, 'true'], 'images pull'), '0', 'it is downloaded once')
    t.match(run(['enter', 'hub/box:1', 'ghost']), /has no account 'ghost'.*\n1$/)

    const remove = ['remove', 'hub/box:1', 'root']
    t.match(run([...enter, RUN, ...remove]), /is in use; leave it first\n1$/)
    t.strictSame(stored(), ['hub+box:1'])
    t.equal(run(remove, 'containers list'), 'removed the toolbox of hub/box:1\n0', 'even without containerd')
    t.strictSame(stored(), [])
  },
)
