import t from 'tap'
import { needsUser, userFiles } from './environment.ts'

t.test('only the programs of OpenSSH are told their user', async t => {
  const programs = ['usr/bin/ssh', 'usr/bin/ssh-keygen', 'usr/bin/scp', 'usr/bin/qemu-img', 'usr/sbin/mke2fs']
  t.strictSame(programs.map(needsUser), [true, true, true, false, false])
})

t.test('a name or a home that would break the line is left out', async t => {
  t.strictSame(userFiles({ uid: 7, gid: 8, name: 'ann', home: '/home/a b' }), {
    passwd: 'ann:x:7:8::/home/a b:/bin/sh\n',
    group: 'ann:x:8:\n',
  })
  t.equal(userFiles({ uid: 7, gid: 8, name: '', home: '/c:/x' }).passwd, 'user:x:7:8::/nonexistent:/bin/sh\n')
})
