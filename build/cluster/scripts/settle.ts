import { type Code, sh } from '../script.ts'

/** A job may wait for a later step of the command, or never end. */
const JOBS_S_MAX = 30
/** The job of a simple service ends before its program has done anything. */
const GRACE_S = 5
const JOBS = sh`systemctl list-jobs --no-legend | awk '{ print $1 }'`

/** `settling` runs code, and gives the systemd jobs that it queues time to take effect. */
export function settling(code: Code): Code {
  return sh`earlier=$(${JOBS})
${code}
for second in $(seq ${JOBS_S_MAX}); do
  ${JOBS} | grep -qvxF "$earlier" || break
  sleep 1
done
sleep ${GRACE_S}`
}
