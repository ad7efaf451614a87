import { type Code, linesOf, sh } from '../script.ts'

/** A job may wait for a later step of the command, or never end. */
const JOBS_S_MAX = 30
/** The job of a simple service ends before its program has done anything. */
const GRACE_S = 5
const JOBS = sh`systemctl list-jobs --no-legend --full | awk '{ print $1, $2 }'`
const PENDING = 'pending job: '

/** `settling` runs code, and gives the systemd jobs that it queues time to take effect. It prints those that go on. */
export function settling(code: Code): Code {
  return sh`earlier=$(${JOBS})
${code}
for second in $(seq ${JOBS_S_MAX}); do
  pending=$(${JOBS} | grep -vxF "$earlier") || break
  sleep 1
done
sleep ${GRACE_S}
printf '%s\\n' "$pending" | sed -n ${`s/^[0-9]* /${PENDING}/p`}`
}

/** `readSettled` splits the output of a script with `settling` into the units whose jobs go on, and its other lines. */
export function readSettled(output: string): { units: string[]; lines: string[] } {
  const lines = linesOf(output)
  return {
    units: lines.filter(line => line.startsWith(PENDING)).map(line => line.slice(PENDING.length)),
    lines: lines.filter(line => !line.startsWith(PENDING)),
  }
}
