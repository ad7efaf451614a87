import t from 'tap'
import { journalLines } from './journal.ts'
import { redact, redactArguments, redactKernel, redactQuoted } from './redact.ts'

t.test('credentials in a line', async t => {
  for (const [line, expected] of [
    ['asking https://me:S@host:8/v1/S?a=S: refused', 'asking https://host:8/[hidden]: refused'],
    ['http://me:S/S@host/', 'http://[hidden]'],
    ['http://me:S@S@host', 'http://host'],
    ['http://host?S', 'http://host/[hidden]'],
    ['at http://a:2379,http://me:S@b:2379/S.', 'at http://a:2379,http://b:2379/[hidden].'],
    ['/mnt //me:S@nas/share cifs', '/mnt //[hidden]@nas/share cifs'],
    ['ETCD_PASSWORD=S and S', 'ETCD_PASSWORD=[hidden]'],
    ['{"token": "S"}', '{"token": [hidden]'],
    ['a\x1b[2J\nb\tc', 'a [2J b\tc'],
    [`a http://me:${'S'.repeat(3000)}@host`, 'a [cut]'],
  ])
    t.equal(redact(line!), expected)
  for (const line of [
    'unix:///run/docker.sock',
    'getty@tty1.service: start done',
    'inet6 fe80::1/64',
    'web busybox:1.36@sha256:0a1b Up',
    '/etc/passwd',
  ])
    t.equal(redact(line), line)
})

t.test('quotations', async t => {
  t.equal(redactQuoted(`can't read 'S'S' at line 3`), `can't read [hidden] at line 3`)
  t.equal(redactQuoted(`"S" and 'S'`), '[hidden] and [hidden]')
  t.equal(redactQuoted('unclosed "S'), 'unclosed [hidden]')
})

t.test('kernel arguments', async t => {
  t.equal(
    redactArguments('ro console=tty0 sshkey="S S=S" "a=S S" S S== url=http://S'),
    'ro console=tty0 sshkey=[hidden] [hidden] [hidden] [hidden] url=[hidden]',
  )
  t.equal(redactKernel('Kernel command line: ro a=S'), 'Kernel command line: ro a=[hidden]')
  t.equal(redactKernel('    a=S'), '    a=[hidden]')
  t.notMatch(redactKernel('Unknown kernel command line parameters "S a=S: S", will be passed on'), 'S')
  t.notMatch(redactKernel("Booting kernel: `S' invalid for parameter `a'"), 'S')
  t.equal(redactKernel('Run /init as init process'), 'Run /init as init process')
})

/** Returns the text that the bundle gets of one entry, or undefined when it is only counted. */
function taken(entry: object): string | undefined {
  const [line = ''] = journalLines([JSON.stringify({ __REALTIME_TIMESTAMP: '0', ...entry })])
  return /^1970\S+ <6> \S+: (.*)$/s.exec(line)?.[1]
}
const of = (unit: string, program: string, MESSAGE: unknown, more = {}) =>
  taken({ _SYSTEMD_UNIT: `${unit}.service`, SYSLOG_IDENTIFIER: program, MESSAGE, ...more })

t.test('the journal: only programs of the system', async t => {
  t.equal(of('etcd', 'etcd', 'ready'), 'ready')
  t.equal(of('app', 'etcd', 'S'), undefined)
  t.equal(of('etcd', 'echo', 'S'), undefined)
  t.equal(of('ssh', 'sudo', 'COMMAND=S'), undefined)
  t.equal(of('etcd', 'etcd', [83]), undefined)
  t.equal(of('orlop-health', 'health', 'S'), undefined)
  t.equal(of('docker', 'dockerd', 'failed to S', { CONTAINER_ID: '1' }), undefined)
  t.equal(taken({ _TRANSPORT: 'kernel', SYSLOG_FACILITY: '1', MESSAGE: 'S' }), undefined)
})

t.test('the journal: the mesh, without its secret and keys', async t => {
  const [secret, key] = ['a1'.repeat(32), Buffer.alloc(32, 251).toString('base64')]
  for (const unit of ['mesh', 'mesh-guard', 'flanneld'])
    t.equal(of(unit, 'meshd', `core-02 is up ${secret}, ${key}`), 'core-02 is up [hidden], [hidden]', unit)
  t.equal(of('flanneld', 'etcdctl', 'S'), undefined)
})

t.test('the journal: input that they repeat', async t => {
  const docker = (text: string) => of('docker', 'dockerd', `time="1" level=${text}`)
  t.equal(docker('debug msg="form data: S"'), undefined)
  t.equal(
    docker('error msg="exec: \\"S\\": not found" spec=S error=EOF'),
    'error: exec: [hidden]: not found: EOF',
  )
  t.equal(
    of('ssh', 'sshd-session', 'Invalid user S S from ::1 port 2'),
    'Invalid user [hidden] from ::1 port 2',
  )
  t.equal(of('etcd', 'etcd', 'environment variable ETCD_A=S'), 'environment variable ETCD_A=[hidden]')
  const configuration = (text: string) =>
    of('coreos-cloudinit', 'coreos-cloudinit', `coreos-cloudinit: ${text}`)
  t.equal(configuration('fw_cfg: line 3:5: error: S'), 'fw_cfg: line 3:5: error: [hidden]')
  t.equal(configuration('NoCloud: no disk labelled cidata'), 'NoCloud: no disk labelled cidata')
  t.equal(configuration('in /etc/environment: A=S'), '[hidden]')
  t.equal(configuration('file /etc/a.conf, S'), 'file /etc/a.conf')
  const manager = (MESSAGE: string, more = {}) => taken({ _PID: '1', UNIT: 'a.service', MESSAGE, ...more })
  t.equal(
    manager('Started a.service - S.', { JOB_TYPE: 'start', JOB_RESULT: 'done' }),
    'a.service: start done',
  )
  t.equal(manager('S', { CONFIG_FILE: '/a', CONFIG_LINE: '2' }), '/a:2: [hidden]')
  t.equal(manager('a.service: S'), 'a.service: [hidden]')
  t.equal(manager('a.service: Failed', { MESSAGE_ID: '1' }), 'a.service: Failed')
})
