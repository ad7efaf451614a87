// The scripts that run a project on the machine, in either way, and observe it.

import type { Project } from './projects.ts'

export type Side = 'compose' | 'cluster'

export const FOLDER = '/srv/projects'
/** A roll-out that stands still would take ten minutes to fail. */
const UP_SECONDS_MAX = 540

/** These also work in a container. A value becomes one line. */
const INNER = `
see() { printf 'seen %s%s = %s\\n' "$who" "$1" "$(printf %s "$2" | tr '\\n\\t' '  ')"; }
writes() { if touch "$1/.probe" 2>&-; then rm "$1/.probe"; echo yes; else echo no; fi; }
get() { wget -T9 -qO- "http://$1:8080/" 2>&-; }
`
/** Docker's client takes seconds to start on an emulated machine, so all that is repeated asks by curl. */
const OUTER = `
listed() { curl -sG --unix-socket /run/docker.sock docker/containers/json --data-urlencode "filters={\\"label\\":[\\"$1\\"]}"; }
id_of() { listed probe=$project.$1 | grep -o '"Id":"[0-9a-f]*' | cut -c7-18; }
health_of() { listed probe=$project.$1 | grep -o -m1 -E '(un)?healthy|starting'; }
inside() { { echo "who='$1: '"; echo "$inner"; cat; } | docker exec -i $(id_of $1 | head -1) sh; }
soon() {
  local end=$((SECONDS + \${2:-300}))
  until eval "$1" > /dev/null 2>&1; do [ $SECONDS -lt $end ] || return 1; sleep 3; done
}`

/** `writing` returns a script that writes files. */
export function writing(
  folder: string,
  files: Readonly<Record<string, Buffer | string>>,
  mode = 644,
): string {
  const lines = Object.entries(files).map(
    ([name, content]) =>
      `base64 -d > ${name} <<END\n${Buffer.from(content).toString('base64')}\nEND\nchmod ${mode} ${name}`,
  )
  return `mkdir -p ${folder}; cd ${folder}\n${lines.join('\n')}\n`
}

/** `fileOf` returns a project's Compose file. Each service has a label by which the scripts find it. */
export function fileOf(name: string, { services, top }: Project): string {
  const labelled = Object.entries(services).map(([service, keys]) => [
    service,
    { ...keys, labels: { ...(keys as { labels?: object }).labels, probe: `${name}.${service}` } },
  ])
  return JSON.stringify({ services: Object.fromEntries(labelled), ...top })
}

/** `starting` returns a script that writes a project from scratch, and starts it. */
export function starting(side: Side, name: string, project: Project): string {
  const [file, prepare] = [fileOf(name, project), project.prepare ?? '']
  const command =
    side === 'compose' ? 'docker compose --progress quiet up -d --build' : 'fleetctl deploy --yes'
  return `rm -rf ${FOLDER}/${name}; ${writing(`${FOLDER}/${name}`, { 'compose.yaml': file })}${prepare}
timeout ${UP_SECONDS_MAX} ${command}; echo "seen status of the start = $?"`
}

/** `observing` returns a script that prints a line `seen NAME = VALUE` for each observation. */
export function observing(name: string, { observe }: Project): string {
  return `project=${name}\ninner=$(cat <<'INNER'${INNER}INNER\n)\neval "$inner"${OUTER}\n${observe}\n`
}

/** `removing` returns a script that takes projects away, with their data. */
export function removing(side: Side, names: readonly string[]): string {
  const command =
    side === 'compose'
      ? 'docker compose --progress quiet down -v -t0'
      : 'fleetctl undeploy --yes --delete-data --no-block $name'
  const gone = `for n in $(seq 80); do listed probe | grep -qE '"probe":"(${names.join('|')})\\.' || break; sleep 3; done`
  return `${OUTER}\nfor name in ${names.toReversed().join(' ')}; do cd ${FOLDER}/$name; ${command}; done; ${gone}`
}

/** `observationsIn` reads the lines of `see`. */
export function observationsIn(name: string, output: string): [string, string][] {
  return [...output.matchAll(/^seen (.*?) = (.*)$/gm)].map(([, what, value]) => [`${name}: ${what}`, value!])
}
