import { type ComponentChild, h } from 'preact'
import type { Channel, Release, ReleaseList } from '../../api.ts'
import { expiryWords, when } from '../words.ts'
import { Dialog, Problem, useAnswer } from './dialog.ts'
import type { View } from './page.ts'

const MARKS = { valid: '●', expiring: '!', expired: '✕' } as const

/** The channels with the time that each has left, and what is wrong with the folders of releases. */
export function Channels({ app, model, now }: View): ComponentChild {
  const { channels = [], root, problems = [] } = model.channels ?? {}
  const warnings = [...channels, root].flatMap(expiry => expiry?.warning ?? [])
  return h(
    'section',
    { class: 'channels', 'aria-label': 'Channels' },
    h(
      'div',
      null,
      h('h2', null, 'Channels'),
      channels.map(channel =>
        h(
          'button',
          {
            key: channel.name,
            type: 'button',
            class: channel.state,
            onClick: () => app.set({ panel: { kind: 'channel', id: channel.name } }),
          },
          h('span', { class: 'mark', 'aria-hidden': true }, `${MARKS[channel.state]} `),
          h('b', null, channel.name),
          ` ${expiryWords(channel, now)}`,
        ),
      ),
      model.channels !== undefined && channels.length === 0
        ? h(
            'span',
            { class: 'empty' },
            "None in this server's release folders, so it cannot warn before one expires.",
          )
        : null,
      model.role === 'admin'
        ? h(
            'button',
            {
              type: 'button',
              class: 'apart',
              onClick: () => app.set({ panel: { kind: 'new-group', id: '' } }),
            },
            'New group',
          )
        : null,
    ),
    [...warnings, ...problems].map(text => h('p', { key: text, class: 'problem' }, text)),
  )
}

/** One channel: when it expires, what it offers, and what it has revoked. */
export function ChannelDialog({ app, model, now, id }: View & { id: string }): ComponentChild {
  const channel = model.channels?.channels.find(({ name }) => name === id)
  const { value, error } = useAnswer<ReleaseList>('releases')
  return h(
    Dialog,
    { app, title: `Channel ${id}`, isWide: true },
    channel === undefined
      ? h('p', null, 'This channel is gone.')
      : content(channel, value?.releases ?? [], now),
    h(Problem, { text: error }),
  )
}

function content(channel: Channel, known: readonly Release[], now: number): ComponentChild {
  const facts = [
    ['Signed', when(channel.created, now)],
    ['Valid until', `${when(channel.expires, now)} (${expiryWords(channel, now)})`],
    ['Revoked', channel.revoked.join(', ') || 'nothing'],
  ]
  return [
    h(Problem, { text: channel.warning }),
    h(
      'dl',
      null,
      facts.map(([term, value]) => [h('dt', null, term), h('dd', null, value)]),
    ),
    channel.releases.length === 0 ? h('p', { class: 'empty' }, 'It offers no release.') : null,
    h(
      'ul',
      { class: 'releases', 'aria-label': 'Releases' },
      channel.releases.map(({ version, from, obstacle }, at) =>
        h(
          'li',
          { key: version },
          h('b', null, version),
          h(
            'div',
            null,
            from === undefined ? null : h('p', { class: 'hint' }, `for machines with ${from} or later`),
            obstacle === undefined ? null : h('p', { class: 'problem' }, obstacle),
            h(Notes, { release: known.find(one => one.version === version), isOpen: at === 0 }),
          ),
        ),
      ),
    ),
  ]
}

/** The notes of a release, as the plain text that they are. */
export function Notes({
  release,
  isOpen,
}: {
  release: Release | undefined
  isOpen: boolean
}): ComponentChild {
  if (release?.notes === undefined) return null
  const name = `Notes of ${release.version}`
  return h(
    'details',
    { open: isOpen },
    h('summary', { 'aria-label': name }, 'Notes'),
    h('pre', { tabIndex: 0, 'aria-label': name }, release.notes),
  )
}
