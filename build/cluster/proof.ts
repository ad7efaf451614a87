// Before any disk is erased, every server shows from memory that it can be a machine of the cluster.

import { type Code, linesOf, putFile, type Script, script, sectionsScript, sh } from './script.ts'
import type { Machine } from './settings.ts'

/** The mesh's port, for TCP and UDP. */
const PORT = 2382
const HEARD = '/run/orlop-cluster.heard'
const UNIT = '/run/systemd/system/orlop-cluster-proof'
const CONNECT_S = 15
/** The first datagram may be lost to ARP. */
const DATAGRAMS = 3
/** Signatures and certificates are refused by a clock that is further off. */
const SKEW_S_MAX = 300
const SYNC_S_MAX = 60

/** `STOP_LISTENING` frees the port for the mesh. */
export const STOP_LISTENING: Code = sh`if [ -e ${`${UNIT}-udp.socket`} ]; then
  systemctl stop 'orlop-cluster-proof*'
  rm -f ${UNIT}-* ${HEARD}
fi`

/** `LISTEN` has systemd note each line that arrives at the mesh's port. */
export const LISTEN: Script = script(
  'listening at the port of the mesh',
  sh`${STOP_LISTENING}
${(['tcp', 'udp'] as const).flatMap(protocol => {
  const listen =
    protocol === 'tcp' ? `ListenStream=0.0.0.0:${PORT}\nAccept=yes` : `ListenDatagram=0.0.0.0:${PORT}`
  const grep = `grep --line-buffered -aoE "^${protocol} [a-z0-9-]{1,63} [0-9a-f]{16}$$"`
  const service = `ExecStart=-${grep}\nStandardInput=socket\nStandardOutput=append:${HEARD}\nUser=nobody\nMemoryMax=32M`
  return [
    putFile(`${UNIT}-${protocol}.socket`, `[Socket]\n${listen}\n`),
    putFile(`${UNIT}-${protocol}${protocol === 'tcp' ? '@' : ''}.service`, `[Service]\n${service}\n`),
  ]
})}
systemctl daemon-reload
systemctl start orlop-cluster-proof-tcp.socket orlop-cluster-proof-udp.socket`,
)

/** `callScript` sends a line to each of the others, by both protocols and all at once. */
export function callScript(caller: Machine, others: readonly Machine[], id: string): Script {
  const call = (protocol: string, { endpoint, address }: Machine) =>
    `echo ${protocol} ${caller.name} ${id} > /dev/${protocol}/${endpoint ?? address}/${PORT}`
  const calls = others.flatMap(other => [
    sh`timeout ${CONNECT_S} bash -c ${call('tcp', other)} 2> /dev/null &`,
    sh`bash -c ${Array(DATAGRAMS).fill(call('udp', other)).join('; sleep 1; ')} 2> /dev/null &`,
  ])
  return script('calling the other machines', sh`${calls}\nwait`)
}

/** `hearScript` waits a moment for the lines of these callers, and prints all that have come. */
export function hearScript(callers: number): Script {
  return script(
    'reading who has called',
    sh`for second in $(seq ${CONNECT_S}); do
  [ "$(sort -u ${HEARD} 2> /dev/null | wc -l)" -lt ${2 * callers} ] || break
  sleep 1
done
sort -u ${HEARD} 2> /dev/null || :
${STOP_LISTENING}`,
  )
}

/**
 * `unreachablePairs` names the machines that cannot meet. One direction is enough for the mesh.
 *
 * @param heard the output of `hearScript`, by the names of the machines that listened
 */
export function unreachablePairs(
  machines: readonly Machine[],
  heard: ReadonlyMap<string, string>,
  id: string,
): string[] {
  const lines = new Map([...heard].map(([name, text]) => [name, new Set(linesOf(text))]))
  const lacking = (from: Machine, to: Machine) =>
    ['tcp', 'udp'].filter(protocol => !lines.get(to.name)?.has(`${protocol} ${from.name} ${id}`))
  return machines.flatMap((one, at) =>
    machines.slice(at + 1).flatMap(other => {
      if (!heard.has(one.name) && !heard.has(other.name)) return []
      const [best] = [lacking(one, other), lacking(other, one)].sort((a, b) => a.length - b.length)
      const ports = best!.map(protocol => `${PORT}/${protocol}`).join(' and ')
      const way = "open that in the provider's firewall"
      return ports === '' ? [] : `${one.name} and ${other.name} do not reach each other by ${ports}; ${way}`
    }),
  )
}

/** `surroundingsScript` asks a name server, and reads the clock. Any answer counts, also that there is no such name. */
export function surroundingsScript(nowMs: number): Script {
  return sectionsScript('asking for names and time', {
    names:
      'for try in 1 2 3; do resolvectl query --type=SOA example.org 2>&1 && echo answered && break; sleep 2; done',
    time: sh`for second in $(seq ${SYNC_S_MAX}); do
  skew=$(($(date +%s) - ${Math.round(nowMs / 1000)}))
  [ \${skew#-} -gt ${SKEW_S_MAX} ] && [ ! -e /run/systemd/timesync/synchronized ] || break
  sleep 1
done
date +%s`,
  })
}

/** `surroundingProblems` judges the sections of `surroundingsScript`, which ended at `nowMs` by this computer's clock. */
export function surroundingProblems(
  name: string,
  sections: Readonly<Record<string, string>>,
  nowMs: number,
): string[] {
  const problems: string[] = []
  if (!/^answered$|not found|does not have any RR|No such/m.test(sections.names ?? ''))
    problems.push(`${name} reaches no name server; correct DNS= in machines/${name}/`)
  const skewS = Math.abs(Number(sections.time) - nowMs / 1000)
  if (!(skewS <= SKEW_S_MAX))
    problems.push(
      `the clocks of ${name} and this computer differ by ${Math.round(skewS / 60)} minutes; set them, or let it reach NTP`,
    )
  return problems
}
