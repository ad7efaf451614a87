import { type ComponentChild, h } from 'preact'
import type { Group, Rollout } from '../../api.ts'
import type { Question } from '../model.ts'
import { byNeed, count, limitWords, many, nextWords, percent } from '../words.ts'
import type { View } from './page.ts'

const STATES: Record<Rollout['state'], { mark: string; name: string }> = {
  running: { mark: '◔', name: 'Running' },
  paused: { mark: '‖', name: 'Paused' },
  halted: { mark: '✕', name: 'Halted' },
  done: { mark: '●', name: 'Done' },
}
const ACTIONS: Record<Question['action'], string> = {
  pause: 'Pause',
  resume: 'Resume',
  halt: 'Halt',
  target: 'Set version',
}
/** The actions available for a roll-out in each state. */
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
      ? h('p', { class: 'empty' }, 'There is no group yet. Machines name theirs when they ask for updates.')
      : null,
  )
}

/** A value, and less important words below it. */
function cell(name: string, first: string, second: string): ComponentChild {
  return h('td', { 'data-name': name }, h('b', null, first), second === '' ? null : h('small', null, second))
}

function GroupRows({ group, ...view }: View & { group: Group }): ComponentChild {
  const { rollout } = group
  const below = rollout?.why
  return h(
    'tbody',
    { class: rollout?.state ?? 'none' },
    h(
      'tr',
      null,
      h('th', { scope: 'row' }, group.name, h('small', null, many(group.machines, 'machine'))),
      rollout === undefined
        ? h('td', { colSpan: 5, class: 'empty' }, 'No version is set: its machines keep what they have.')
        : rolloutCells(group, rollout, view.now),
      h(Actions, { ...view, group }),
    ),
    below === undefined ? null : h('tr', { class: 'why' }, h('td', { colSpan: 7 }, below)),
  )
}

function rolloutCells(group: Group, rollout: Rollout, now: number): ComponentChild[] {
  const have = group.versions[rollout.version] ?? 0
  const part = group.machines === 0 ? 0 : have / group.machines
  const stage = rollout.stages[rollout.stage]
  const { mark, name } = STATES[rollout.state]
  const [next, more] = nextWords(rollout, now)
  const ended = rollout.good + rollout.failed
  const failed = ended === 0 ? '0' : `${count(rollout.failed)} of ${count(ended)}`
  return [
    h(
      'td',
      { 'data-name': 'Version' },
      h('b', null, rollout.version),
      h('small', null, `on ${count(have)} (${percent(part)})`),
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
  const actions = group.rollout === undefined ? (['target'] as const) : POSSIBLE[group.rollout.state]
  return h(
    'td',
    { class: 'actions' },
    model.role === 'viewer'
      ? h('small', null, 'You may only look')
      : actions.map(action =>
          h(
            'button',
            {
              key: action,
              type: 'button',
              'aria-label': `${ACTIONS[action]}: ${group.name}`,
              onClick: () => app.question(group, action),
            },
            ACTIONS[action],
          ),
        ),
  )
}
