import type { Content, Plan, Remote, Step } from './plan/plan.ts'

/** `remotesOf` returns the remote contents of a plan, each once. */
export function remotesOf(plan: Plan): Remote[] {
  const found = new Map<string, Remote>()
  for (const content of plan.steps.flatMap(contentsOf))
    if (content.kind === 'remote') found.set(keyOf(content), content)
  return [...found.values()]
}

/** `fillRemotes` replaces a plan's remote contents with the fetched bytes. */
export function fillRemotes(plan: Plan, fetched: ReadonlyMap<Remote, Uint8Array>): Plan {
  const byKey = new Map([...fetched].map(([remote, bytes]) => [keyOf(remote), bytes]))
  const fill = (content: Content): Content => {
    const bytes = content.kind === 'remote' ? byKey.get(keyOf(content)) : undefined
    return bytes === undefined ? content : { kind: 'inline', bytes }
  }
  const steps = plan.steps.map((step): Step => {
    if (step.kind === 'luks') return { ...step, key: step.key && fill(step.key) }
    if (step.kind !== 'file') return step
    const { content, append } = step
    return { ...step, content: content && fill(content), append: append.map(fill) }
  })
  return { steps }
}

function contentsOf(step: Step): Content[] {
  if (step.kind === 'luks') return step.key === undefined ? [] : [step.key]
  if (step.kind !== 'file') return []
  return [...(step.content === undefined ? [] : [step.content]), ...step.append]
}

/** The same bytes under the same conditions are fetched once. */
function keyOf({ url, headers, compression, hash }: Remote): string {
  return JSON.stringify([url, headers, compression, hash ?? null])
}
