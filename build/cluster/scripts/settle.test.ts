import { execFileSync } from 'node:child_process'
import t from 'tap'
import { script, sh } from '../script.ts'
import { settling } from './settle.ts'

/** Returns the simulated seconds until the wait ends, if the code queues a job that takes so long. */
function waited(seconds, earlier = '') {
  const { text } = script(
    'test',
    sh`now=0 end=0
sleep() { now=$((now + $1)); }
systemctl() { printf %s ${earlier}; [ $now -ge $end ] || echo '170 firewall.service start running'; }
${settling(sh`end=${seconds}`)}
echo $now`,
  )
  return Number(execFileSync('sh', ['-c', text]))
}

t.equal(waited(0), 5, 'a simple service gets a moment')
t.equal(waited(12), 17, 'a job is waited for')
t.equal(waited(12, ' 17 builder.service start running\n'), 17, 'an earlier job is not')
t.equal(waited(1000), 35, 'the wait has a bound')
