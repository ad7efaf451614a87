import { type ComponentChild, h } from 'preact'
import { useState } from 'preact/hooks'
import type { BackCommand, Group, ReleaseList, RolloutCommand } from '../../api.ts'
import type { Question } from '../model.ts'
import { countAbove, many } from '../words.ts'
import { Notes } from './channels.ts'
import { Dialog, Problem, useAnswer } from './dialog.ts'
import type { View } from './page.ts'
import { textOf } from './value.ts'

/** `TEXTS` explains each action, so that nobody has to find out by trying it. */
const TEXTS: Record<Question['action'], { title: string; text: string; button: string }> = {
  pause: {
    title: 'Pause the roll-out',
    text: 'No further machine is offered the version, and machines that wait for their restart withdraw it.',
    button: 'Pause',
  },
  halt: {
    title: 'Halt the roll-out',
    text: 'The version is bad: no further machine is offered it, machines that wait for their restart withdraw it, and only a person resumes it.',
    button: 'Halt',
  },
  resume: {
    title: 'Resume the roll-out',
    text: 'Machines are offered the version again, from the stage where it stopped.',
    button: 'Resume',
  },
  target: {
    title: 'Set the version',
    text: 'A roll-out of this version begins with its first stage. Machines with a later version keep it.',
    button: 'Begin the roll-out',
  },
  back: {
    title: 'Roll the group back',
    text: 'The present roll-out ends. Every machine with a later version installs this one and restarts, without stages; the window and the limits of the group apply. A machine rolls back only to the version that it ran before, unless the channel revokes the one that it runs.',
    button: 'Roll back',
  },
}

/** Asks for confirmation before a roll-out changes, and shows the server's error. */
export function QuestionDialog({ app, model, question }: View & { question: Question }): ComponentChild {
  const { action } = question
  const group = model.groups.find(({ id }) => id === question.group.id) ?? question.group
  const hasVersion = action === 'target' || action === 'back'
  const run = (form: FormData) => {
    const [version, why] = ['version', 'why'].map(name => String(form.get(name) ?? '').trim())
    const command = { action, ...(hasVersion ? { version } : {}), ...(why ? { why } : {}) } as
      | RolloutCommand
      | BackCommand
    return app.command(command)
  }
  const { title, text, button } = TEXTS[action]
  const version = group.rollout === undefined || hasVersion ? '' : ` of ${group.rollout.version}`
  return h(
    Dialog,
    {
      app,
      title: `${title}${version} – ${group.name}`,
      action: { name: button, isGrave: action === 'halt' || action === 'back', run },
    },
    h('p', null, `${text} The group has ${many(group.machines, 'machine')}.`),
    hasVersion ? h(VersionField, { group, isBack: action === 'back' }) : null,
    action === 'target'
      ? null
      : h(
          'label',
          null,
          'Reason (visible to all users)',
          h('input', { name: 'why', maxLength: 500, autocomplete: 'off' }),
        ),
  )
}

function VersionField({ group, isBack }: { group: Group; isBack: boolean }): ComponentChild {
  const [version, setVersion] = useState((isBack ? group.rollout?.before : undefined) ?? '')
  const { value, error } = useAnswer<ReleaseList>(`releases?group=${encodeURIComponent(group.id)}`)
  const releases = (value?.releases ?? []).filter(
    one => !isBack || countAbove(group, one.version) !== undefined,
  )
  const above = countAbove(group, version.trim())
  const onInput = (event: Event) => setVersion(textOf(event))
  return [
    h(
      'label',
      null,
      'Version',
      h('input', {
        name: 'version',
        required: true,
        placeholder: '1.2.3',
        autocomplete: 'off',
        value: version,
        onInput,
      }),
    ),
    h(
      'ul',
      { class: 'releases', 'aria-label': 'Releases to choose from' },
      releases.map(release =>
        h(
          'li',
          { key: release.version },
          h(
            'button',
            {
              type: 'button',
              'aria-pressed': release.version === version,
              onClick: () => setVersion(release.version),
            },
            release.version,
          ),
          h(Notes, { release, isOpen: release.version === version }),
        ),
      ),
    ),
    value?.hint === undefined ? null : h('p', { class: 'hint' }, value.hint),
    h(Problem, { text: error }),
    h('p', { role: 'status', class: 'outcome' }, outcomeOf(above, isBack, version.trim())),
  ]
}

function outcomeOf(above: number | undefined, isBack: boolean, version: string): string {
  if (above === undefined) return ''
  if (isBack) return `${many(above, 'machine')} will roll back to ${version}.`
  return above === 0 ? '' : `${many(above, 'machine')} will keep a later version; "Roll back" moves them too.`
}
