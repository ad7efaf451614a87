import { execFileSync } from 'node:child_process'
import t from 'tap'
import { script, sh } from '../script.ts'
import { readSettled, settling } from './settle.ts'

/** Returns the simulated seconds until the wait ends, and the units that it names, if the code queues a job that takes so long. */
function waited(seconds, earlier = '') {
  const { text } = script(
    'test',
    sh`now=0 end=0
sleep() { now=$((now + $1)); }
systemctl() { printf %s ${earlier}; [ $now -ge $end ] || echo '170 firewall.service start running'; }
${settling(sh`end=${seconds}`)}
echo $now`,
  )
  const { units, lines } = readSettled(String(execFileSync('sh', ['-c', text])))
  return [...lines.map(Number), ...units]
}

t.strictSame(waited(0), [5], 'a simple service gets a moment')
t.strictSame(waited(12), [17], 'a job is waited for')
t.strictSame(waited(12, ' 17 builder.service start running\n'), [17], 'an earlier job is not')
t.strictSame(waited(1000), [35, 'firewall.service'], 'at its bound the wait names what goes on')
