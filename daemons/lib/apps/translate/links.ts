import { type Draft, ignored } from './draft.ts'

const CONDITIONS = ['', 'service_started', 'service_healthy', 'service_completed_successfully']

/** `linkServices` reads `links` and `depends_on`, which give other services a name or make them jobs. */
export function linkServices(drafts: ReadonlyMap<string, Draft>): void {
  for (const draft of drafts.values()) {
    const linked = new Set<string>()
    for (const link of draft.field.get('links').list()) {
      const [name = '', alias = name] = link.text().split(':')
      if (!drafts.has(name) || drafts.get(name)!.job !== undefined)
        link.refuse(`${name} is not a service of the app`, 'Add it, or name its --profile')
      drafts.get(name)?.names.push(alias)
      linked.add(name)
    }
    readDependencies(draft, drafts, linked)
  }
  refuseCircles(drafts)
}

function readDependencies(draft: Draft, drafts: ReadonlyMap<string, Draft>, linked: Set<string>): void {
  const all = draft.field.get('depends_on')
  for (const [name, field] of all.entries()) {
    const condition = field.allow('condition', 'required', 'restart').get('condition')
    if (!CONDITIONS.includes(condition.text())) condition.refuse('it is unknown', 'Correct it')
    // Compose itself adds `restart` for each link.
    if (field.get('restart').flag() && !linked.has(name))
      ignored('a service restarts only when it changes')(all.get('restart'), draft)
    const other = drafts.get(name)
    if (other === undefined) {
      if (field.get('required').value !== false)
        field.refuse('it is not a service of the app', 'Add it, or name its --profile')
      continue
    }
    if (other.job !== undefined || other.stepOf !== undefined) {
      if (draft.job !== undefined && other.job !== undefined)
        draft.job.after = [...(draft.job.after ?? []), name]
      else field.refuse('no deploy runs it, so nothing can wait for it', 'Run that work by pre_start')
      continue
    }
    draft.dependsOn.push(name)
    other.isNeeded = true
    if (['', 'service_started'].includes(condition.text()))
      draft.startsAfter = [...(draft.startsAfter ?? []), name]
    if (condition.text() !== 'service_completed_successfully') continue
    other.isJob = true
    if (other.isGlobal) condition.refuse(`${name} is global, and cannot be a job`, 'Take its deploy.mode out')
  }
}

function refuseCircles(drafts: ReadonlyMap<string, Draft>): void {
  const finished = new Set<string>()
  const open = new Set<string>()
  const visit = (draft: Draft) => {
    if (finished.has(draft.name)) return
    open.add(draft.name)
    for (const name of [...draft.dependsOn, ...(draft.job?.after ?? [])]) {
      if (open.has(name))
        draft.field.get('depends_on').refuse(`${name} waits for it in turn`, 'Break the circle')
      else visit(drafts.get(name)!)
    }
    open.delete(draft.name)
    finished.add(draft.name)
  }
  drafts.forEach(visit)
}
