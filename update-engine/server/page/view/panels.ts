import { type ComponentChild, h } from 'preact'
import { useState } from 'preact/hooks'
import type { MachineList } from '../../api.ts'
import type { Panel } from '../model.ts'
import { count, many } from '../words.ts'
import { ChannelDialog } from './channels.ts'
import { Dialog, Problem, useAnswer } from './dialog.ts'
import type { View } from './page.ts'
import { RulesDialog } from './rules.ts'
import { textOf } from './value.ts'

type Props = View & { id: string }

const NAMES_MAX = 5
const UNSEEN_DAYS_MAX = 3650
const JOINS_AGAIN = 'Past events stay in the history, and a machine that checks in again is added again.'

export const PANELS: Readonly<Record<Panel['kind'], (props: Props) => ComponentChild>> = {
  channel: ChannelDialog,
  rules: RulesDialog,
  'new-group': NewGroup,
  'remove-group': RemoveGroup,
  'remove-machine': RemoveMachine,
  'remove-unseen': RemoveUnseen,
}

function NewGroup({ app }: Props): ComponentChild {
  const run = (form: FormData) => app.change('POST', 'groups', { id: String(form.get('id')).trim() })
  return h(
    Dialog,
    { app, title: 'New group', action: { name: 'Create', run } },
    h(
      'p',
      null,
      'Set its rules and its version before its first machine checks in. Machines join it through GROUP in their update.conf, and follow the channel of that name.',
    ),
    h('label', null, 'Name', h('input', { name: 'id', required: true, maxLength: 64, autocomplete: 'off' })),
  )
}

function RemoveGroup({ app, id }: Props): ComponentChild {
  const run = () => app.change('DELETE', `groups/${encodeURIComponent(id)}`)
  return h(
    Dialog,
    { app, title: `Remove the group – ${id}`, action: { name: 'Remove', isGrave: true, run } },
    h('p', null, 'It has no machines. Its rules and its version are lost; its channel stays.'),
  )
}

function RemoveMachine({ app, model, id }: Props): ComponentChild {
  const { panel } = model
  const run = async () => {
    const error = await app.change('DELETE', `machines/${encodeURIComponent(id)}`)
    if (error !== undefined) return error
    await app.list()
    // The focus cannot leave an open dialog. Another may have taken the place of this one meanwhile.
    if (app.model.panel === panel) app.set({ panel: undefined })
    await app.choose(undefined)
    // The button that opened this dialog has gone with the machine.
    document.getElementById('machines')?.focus()
    return undefined
  }
  return h(
    Dialog,
    {
      app,
      title: `Remove the machine – ${model.life?.name ?? id}`,
      action: { name: 'Remove', isGrave: true, run },
    },
    h('p', null, `The server forgets it, and its roll-out no longer counts it. ${JOINS_AGAIN}`),
  )
}

/** @param id the group, or empty for all */
function RemoveUnseen({ app, id }: Props): ComponentChild {
  const [days, setDays] = useState('30')
  const query = new URLSearchParams({ unseenDays: days, ...(id === '' ? {} : { group: id }) })
  const { value, error } = useAnswer<MachineList>(
    days === '' ? undefined : `machines?${query}&limit=${NAMES_MAX}`,
  )
  const run = async () => (await app.change('DELETE', `machines?${query}`)) ?? void (await app.list())
  const field = { type: 'number', min: 1, max: UNSEEN_DAYS_MAX, required: true, value: days }
  return h(
    Dialog,
    {
      app,
      title: `Remove old machines – ${id === '' ? 'all groups' : id}`,
      action: { name: 'Remove', isGrave: true, isDisabled: !value?.total, run },
    },
    h('p', null, `The server forgets the machines that it has not seen for this long. ${JOINS_AGAIN}`),
    h(
      'label',
      null,
      'Days',
      h('input', { ...field, onInput: (event: Event) => setDays(textOf(event)) } as object),
    ),
    h(Problem, { text: error }),
    h('p', { role: 'status', class: 'outcome' }, value === undefined ? '' : doomedWords(value)),
  )
}

function doomedWords({ machines, total }: MachineList): string {
  if (total === 0) return 'No machine has been out of contact for that long.'
  const more = total > machines.length ? ` and ${count(total - machines.length)} more` : ''
  return `This removes ${many(total, 'machine')}: ${machines.map(({ name }) => name).join(', ')}${more}.`
}
