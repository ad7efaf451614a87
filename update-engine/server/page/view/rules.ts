import { type ComponentChild, h } from 'preact'
import { useState } from 'preact/hooks'
import type { Policy } from '../../api.ts'
import { patchOf, type RuleTexts, textsOf } from '../rules.ts'
import { Dialog, Problem, useAnswer } from './dialog.ts'
import type { View } from './page.ts'
import { textOf } from './value.ts'

/** The limits of policy.ts, so that the browser points at the field that is wrong. */
const STAGES_MAX = 20
const MINUTES = { type: 'number', min: 0, max: 90 * 24 * 60, required: true }
const MACHINES = { type: 'number', min: 1, max: 1_000_000 }

interface Form {
  texts: RuleTexts
  edit(change: Partial<RuleTexts>): void
}

/** Shows the rules of a group, and lets an admin change them. */
export function RulesDialog({ app, model, id }: View & { id: string }): ComponentChild {
  const path = `groups/${encodeURIComponent(id)}/policy`
  const { value, error } = useAnswer<Policy>(path)
  const [edited, setEdited] = useState<Partial<RuleTexts>>({})
  const stored = value && textsOf(value, Intl.DateTimeFormat().resolvedOptions().timeZone)
  const texts = stored && { ...stored, ...edited }
  const patch = stored && texts ? patchOf(stored, texts) : {}
  const isAdmin = model.role === 'admin'
  const run = async () =>
    Object.keys(patch).length === 0 ? undefined : await app.change('PATCH', path, patch)
  const edit = (change: Partial<RuleTexts>) => setEdited(before => ({ ...before, ...change }))
  return h(
    Dialog,
    { app, title: `Rules – ${id}`, isWide: true, action: isAdmin ? { name: 'Save', run } : undefined },
    h(Problem, { text: error }),
    texts === undefined
      ? error === undefined && h('p', null, 'Loading…')
      : h(
          'fieldset',
          { class: 'rules', disabled: !isAdmin },
          h(Stages, { texts, edit }),
          h(Limits, { texts, edit }),
        ),
  )
}

function Stages({ texts: { stages }, edit }: Form): ComponentChild {
  const last = stages.length - 1
  const row = (stage: RuleTexts['stages'][number], at: number) => {
    const field = (name: keyof typeof stage, label: string, more: object) =>
      h('input', {
        ...more,
        'aria-label': `Stage ${at + 1}: ${label}`,
        value: stage[name],
        onInput: (event: Event) => edit({ stages: stages.with(at, { ...stage, [name]: textOf(event) }) }),
      })
    if (at === last) return h('p', { key: 'last' }, `${at + 1}. All machines`)
    const min = at === 0 ? 0.01 : (Math.round(Number(stages[at - 1]?.share) * 100) + 1) / 100
    return h(
      'p',
      { key: at },
      `${at + 1}. `,
      field('share', 'percent of the machines', {
        type: 'number',
        min,
        max: 99.99,
        step: 0.01,
        required: true,
      }),
      ' % of the machines, then wait ',
      field('minutes', 'minutes to wait', MINUTES),
      ' min ',
      h(
        'button',
        {
          type: 'button',
          'aria-label': `Remove stage ${at + 1}`,
          onClick: () => edit({ stages: stages.toSpliced(at, 1) }),
        },
        'Remove',
      ),
    )
  }
  const add = () => edit({ stages: stages.toSpliced(last, 0, { share: '', minutes: '60' }) })
  return part(
    'Stages',
    'They apply from the next roll-out on; all other rules at once.',
    stages.map(row),
    h(
      'p',
      null,
      h('button', { type: 'button', disabled: stages.length >= STAGES_MAX, onClick: add }, 'Add a stage'),
    ),
  )
}

function Limits({ texts, edit }: Form): ComponentChild {
  const field = (name: Exclude<keyof RuleTexts, 'stages'>, label: string, more: object) =>
    h('input', {
      ...more,
      'aria-label': label,
      value: texts[name],
      onInput: (event: Event) => edit({ [name]: textOf(event) }),
    })
  const line = (...parts: ComponentChild[]) => h('p', null, ...parts)
  const hasWindow = texts.days.trim() !== ''
  const time = { type: 'time', required: true, disabled: !hasWindow }
  const any = { ...MACHINES, placeholder: 'any' }
  const failures = field('failures', 'Failures that halt', { ...MACHINES, required: true })
  const ratio = field('ratio', 'Percent of failures that halts', { ...MINUTES, max: 100, step: 'any' })
  const silent = field('silentMinutes', 'Minutes of silence', { ...MINUTES, min: 55 })
  const period = { ...MINUTES, min: 1, disabled: texts.periodMachines === '' }
  return [
    part(
      'Failures',
      'In the first stage, one failure halts.',
      line('Halt at ', failures, ' failures, if they are ', ratio, ' % of the finished updates'),
      line('A machine has failed if it is silent for ', silent, ' min after installing'),
    ),
    part(
      'Window',
      'Machines start updates only in this window. Write days as Mon-Fri or Sat,Sun.',
      line(
        field('days', 'Days', { placeholder: 'any time', autocomplete: 'off' }),
        ' from ',
        field('from', 'From', time),
        ' to ',
        field('to', 'To', time),
        ' in ',
        field('timeZone', 'Time zone', { required: true, disabled: !hasWindow, autocomplete: 'off' }),
      ),
    ),
    part(
      'Pace',
      'Leave a field empty for no limit.',
      line('Machines that may be updating at once: ', field('concurrentMax', 'Machines at once', any)),
      line(
        'Machines that may begin: ',
        field('periodMachines', 'Machines per period', any),
        ' in ',
        field('periodMinutes', 'Minutes of the period', period),
        ' min',
      ),
    ),
  ]
}

function part(name: string, hint: string, ...lines: ComponentChild[]): ComponentChild {
  return h('fieldset', null, h('legend', null, name), h('p', { class: 'hint' }, hint), ...lines)
}
