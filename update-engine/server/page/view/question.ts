import { type ComponentChild, h } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { RolloutCommand } from '../../api.ts'
import type { Question } from '../model.ts'
import { many } from '../words.ts'
import type { View } from './page.ts'

/** `TEXTS` explains each action, so that nobody has to find out by trying it. */
const TEXTS: Record<Question['action'], { title: string; text: string; button: string }> = {
  pause: {
    title: 'Pause the roll-out',
    text: 'No further machine is offered the version. Machines that have begun finish.',
    button: 'Pause',
  },
  halt: {
    title: 'Halt the roll-out',
    text: 'The version is bad: no further machine is offered it, and only a person resumes it.',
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
}

/** Asks before a roll-out changes, and shows what the server says against it. */
export function QuestionDialog({ app, model, question }: View & { question: Question }): ComponentChild {
  const { action, isSent, error } = question
  const group = model.groups.find(({ id }) => id === question.group.id) ?? question.group
  const dialog = useRef<HTMLDialogElement>(null)
  // The browser keeps the focus inside, and gives it back to the button.
  useLayoutEffect(() => {
    dialog.current?.showModal()
    return () => dialog.current?.close()
  }, [])
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const word = String(new FormData(event.currentTarget as HTMLFormElement).get('word')).trim()
    const command: RolloutCommand =
      action === 'target' ? { action, version: word } : { action, ...(word === '' ? {} : { why: word }) }
    void app.command(command)
  }
  const { title, text, button } = TEXTS[action]
  const close = () => app.set({ question: undefined })
  const version = group.rollout === undefined || action === 'target' ? '' : ` of ${group.rollout.version}`
  return h(
    'dialog',
    { ref: dialog, onCancel: close, 'aria-labelledby': 'question' },
    h(
      'form',
      { onSubmit: submit },
      h('h2', { id: 'question' }, `${title}${version} – ${group.name}`),
      h('p', null, `${text} The group has ${many(group.machines, 'machine')}.`),
      action === 'target' ? versionField(model) : whyField(),
      error === undefined ? null : h('p', { class: 'problem', role: 'alert' }, error),
      h(
        'p',
        { class: 'buttons' },
        h(
          'button',
          { type: 'submit', class: action === 'halt' ? 'grave' : 'main', disabled: isSent },
          button,
        ),
        h('button', { type: 'button', onClick: close }, 'Cancel'),
      ),
    ),
  )
}

function versionField({ releases }: View['model']): ComponentChild {
  return h(
    'label',
    null,
    'Version',
    h('input', { name: 'word', required: true, list: 'releases', placeholder: '1.2.3', autocomplete: 'off' }),
    h(
      'datalist',
      { id: 'releases' },
      releases.map(({ version }) => h('option', { key: version, value: version })),
    ),
  )
}

function whyField(): ComponentChild {
  return h(
    'label',
    null,
    'Why (all can read it)',
    h('input', { name: 'word', maxLength: 500, autocomplete: 'off' }),
  )
}
