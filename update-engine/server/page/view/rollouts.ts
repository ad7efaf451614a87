import { type ComponentChild, h } from 'preact'
import type { Group, Rollout } from '../../api.ts'
import type { Panel, Question } from '../model.ts'
import { byNeed, count, limitWords, many, nextWords, type Phase, percent, phaseOf } from '../words.ts'
import type { View } from './page.ts'

const STATES: Record<Phase, { mark: string; name: string }> = {
  running: { mark: '◔', name: 'Running' },
  stalled: { mark: '!', name: 'Stalled' },
  paused: { mark: '‖', name: 'Paused' },
  halted: { mark: '✕', name: 'Halted' },
  done: { mark: '●', name: 'Done' },
}
const ACTIONS: Record<Question['action'], string> = {
  pause: 'Pause',
  resume: 'Resume',
  halt: 'Halt',
  target: 'Set version',
  back: 'Roll back',
}
const POSSIBLE: Record<Rollout['state'], Question['action'][]> = {
  running: ['pause', 'halt', 'target'],
  paused: ['resume', 'halt', 'target'],
  halted: ['resume', 'target'],
  done: ['target'],
}

/** Every group with its roll-out: what moves, what is stuck, and why. */
export function Rollouts(view: View): ComponentChild {
  const { groups, isLoaded } = view.model
  const heads = ['Group', 'Version', 'Roll-out', 'Stage', 'Next stage', 'Failures', '']
  return h(
    'section',
    { class: 'rollouts', 'aria-label': 'Roll-outs' },
    h(
      'table',
      null,
      h(
        'thead',
        null,
        h(
          'tr',
          null,
          heads.map(text =>
            h('th', { key: text, scope: 'col' }, text || h('span', { class: 'heard' }, 'Actions')),
          ),
        ),
      ),
      byNeed(groups).map(group => h(GroupRows, { ...view, group, key: group.id })),
    ),
    isLoaded && groups.length === 0
      ? h('p', { class: 'empty' }, 'There is no group yet. Machines name theirs when they check for updates.')
      : null,
  )
}

/** A value, and less important words below it. */
function cell(name: string, first: string, second: string): ComponentChild {
  return h('td', { 'data-name': name }, h('b', null, first), second === '' ? null : h('small', null, second))
}

function GroupRows({ group, ...view }: View & { group: Group }): ComponentChild {
  const { rollout } = group
  const below = new Set([rollout?.why, rollout?.stalled?.text])
  if (!rollout?.stalled?.text.includes(group.obstacle ?? '')) below.add(group.obstacle)
  const retired = group.retired ? `, ${count(group.retired)} retired` : ''
  const newer = group.newer === undefined ? '' : ` ${group.newer} is available.`
  return h(
    'tbody',
    { class: rollout === undefined ? 'none' : phaseOf(rollout) },
    h(
      'tr',
      null,
      h('th', { scope: 'row' }, group.name, h('small', null, `${many(group.machines, 'machine')}${retired}`)),
      rollout === undefined
        ? h(
            'td',
            { colSpan: 5, class: 'empty' },
            `No version is set: its machines keep what they have.${newer}`,
          )
        : rolloutCells(group, rollout, view.now),
      h(Actions, { ...view, group }),
    ),
    [...below].map(text => text && h('tr', { key: text, class: 'why' }, h('td', { colSpan: 7 }, text))),
  )
}

function rolloutCells(group: Group, rollout: Rollout, now: number): ComponentChild[] {
  const have = group.versions[rollout.version] ?? 0
  const part = group.machines === 0 ? 0 : have / group.machines
  const stage = rollout.stages[rollout.stage]
  const { mark, name } = STATES[phaseOf(rollout)]
  const [next, more] = nextWords(rollout, now)
  const ended = rollout.good + rollout.failed
  const failed = ended === 0 ? '0' : `${count(rollout.failed)} of ${count(ended)}`
  return [
    h(
      'td',
      { 'data-name': 'Version' },
      h('b', null, rollout.isBack ? `Rollback to ${rollout.version}` : rollout.version),
      h('small', null, `on ${count(have)} (${percent(part)})`),
      group.newer === undefined ? null : h('small', null, `${group.newer} is available`),
    ),
    h(
      'td',
      { 'data-name': 'Roll-out' },
      h('b', { class: 'state' }, h('span', { 'aria-hidden': true }, mark), ` ${name}`),
      h('progress', {
        value: have,
        max: group.machines || 1,
        'aria-label': `Machines with ${rollout.version}`,
      }),
    ),
    cell(
      'Stage',
      `${rollout.stage + 1} of ${rollout.stages.length}`,
      stage === undefined ? '' : `${percent(stage.permyriad / 10_000)} of machines`,
    ),
    cell('Next stage', next, more),
    cell('Failures', failed, limitWords(rollout)),
  ]
}

function Actions({ app, model, group }: View & { group: Group }): ComponentChild {
  const { id, rollout } = group
  const button = (name: string, onClick: () => void) =>
    h('button', { key: name, type: 'button', 'aria-label': `${name}: ${group.name}`, onClick }, name)
  const open = (name: string, kind: Panel['kind']) => button(name, () => app.set({ panel: { kind, id } }))
  if (model.role === 'viewer')
    return h('td', { class: 'actions' }, open('Rules', 'rules'), h('small', null, 'Read-only access'))
  const isEmpty = group.machines + (group.retired ?? 0) === 0
  const actions: Question['action'][] = rollout === undefined ? ['target'] : [...POSSIBLE[rollout.state]]
  if (rollout?.mayResume) actions.splice(1, 0, 'halt')
  if (group.canGoBack) actions.push('back')
  return h(
    'td',
    { class: 'actions' },
    actions.map(action => button(ACTIONS[action], () => app.question(group, action))),
    isEmpty ? open('Remove', 'remove-group') : null,
    open('Rules', 'rules'),
  )
}
