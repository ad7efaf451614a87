// What a program sees through Docker's socket: docs/apps-compose.md, "Docker's socket".

import type { Draft } from './draft.ts'
import { isDockerSocket } from './paths.ts'

const LABEL = 'com.docker.compose'

/**
 * `composeLabels` returns the labels by which programs find the containers of a project. Index 0 is a one-off. Without
 * the label `config-hash`, Compose on the machine takes no container for its own, and its `down` removes none.
 */
export function composeLabels(app: string, service: string, index: number): Record<string, string> {
  return {
    [`${LABEL}.project`]: app,
    [`${LABEL}.service`]: service,
    [`${LABEL}.oneoff`]: index === 0 ? 'True' : 'False',
    ...(index > 0 && { [`${LABEL}.container-number`]: String(index) }),
  }
}

/** `noteDockerNames` tells an app with Docker's socket which ways to find a container fail, and which work. */
export function noteDockerNames(drafts: readonly Draft[]): void {
  const askers = drafts.filter(({ targets }) => targets.values().some(({ shown }) => isDockerSocket(shown)))
  if (askers.length === 0) return
  const { app, report } = askers[0]!.context
  report.note(
    `unlike in Compose, Docker's socket knows a container only as ${app}.SERVICE.rN.I, so docker exec or inspect by a container_name or ${app}-SERVICE-1 fails. Find it by docker ps -q -f label=${LABEL}.project=${app} -f label=${LABEL}.service=SERVICE`,
  )
  for (const draft of drafts) {
    const { name, field } = draft
    const wanted = field.get('container_name').isEmpty ? '' : field.get('container_name').text()
    // Docker's filter takes any part of a name.
    if (`${app}.${name}`.includes(wanted)) continue
    report.noteFor(name, "nor does Docker's filter name= find the container_name")
    if (askers.includes(draft) && draft.config.Hostname === wanted)
      report.note(`if ${name} looks for its own container by its host name, give it hostname: ${name}`)
  }
}
