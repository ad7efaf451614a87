import { type ComponentChild, h } from 'preact'
import type { App } from '../app.ts'
import type { Model } from '../model.ts'
import { judge, when } from '../words.ts'
import { Activity } from './activity.ts'
import { Channels } from './channels.ts'
import { Chart } from './chart.ts'
import { Problem } from './dialog.ts'
import { Life } from './life.ts'
import { Machines } from './machines.ts'
import { PANELS } from './panels.ts'
import { QuestionDialog } from './question.ts'
import { Rollouts } from './rollouts.ts'
import { SignIn } from './sign-in.ts'
import { textOf } from './value.ts'

export interface View {
  app: App
  model: Model
  /** By the clock of the server. */
  now: number
}

const MARKS = { bad: '✕', warn: '!', moving: '◔', good: '●' } as const

/** Puts the fleet's status in the title, where a background tab shows it. */
export function titleOf({ groups, channels, isLoaded, link }: Model): string {
  if (link === 'lost') return '? Updates: connection lost'
  const { level, text } = judge(groups, channels)
  return isLoaded ? `${MARKS[level]} ${text} – Updates` : 'Updates'
}

/** The whole page. */
export function Page(view: View): ComponentChild {
  const { model } = view
  if (model.role === 'none' || model.isSigningIn) return h(SignIn, view)
  return h(
    'div',
    { class: model.chosen === undefined ? 'page' : 'page has-life' },
    h('a', { class: 'skip', href: '#machines', onClick: toMachines }, 'Skip to machines'),
    h(Header, view),
    h(
      'main',
      null,
      h(Rollouts, view),
      h(Channels, view),
      h(Machines, view),
      h(
        'div',
        { class: 'side' },
        model.chosen === undefined
          ? [h(Charts, { ...view, key: 'charts' }), h(Activity, { ...view, key: 'activity' })]
          : h(Life, { ...view, key: model.chosen }),
      ),
    ),
    h('p', { role: 'status', class: 'heard' }, model.said),
    model.question === undefined ? null : h(QuestionDialog, { ...view, question: model.question }),
    model.panel === undefined ? null : h(PANELS[model.panel.kind], { ...view, id: model.panel.id }),
  )
}

/** The address after `#` holds the view, so the link moves the focus by itself. */
function toMachines(event: Event): void {
  event.preventDefault()
  document.getElementById('machines')?.focus()
}

function Header({ app, model, now }: View): ComponentChild {
  const { level, text } = judge(model.groups, model.channels)
  const since = when(new Date(model.heardAt).toISOString(), now)
  return h(
    'header',
    null,
    h('h1', null, 'Updates'),
    model.isLoaded
      ? h('p', { class: `verdict ${level}` }, h('span', { 'aria-hidden': true }, MARKS[level]), ` ${text}`)
      : h('p', { class: 'verdict' }, 'Loading…'),
    model.role === 'viewer'
      ? h('button', { type: 'button', onClick: () => app.set({ isSigningIn: true }) }, 'Sign in')
      : null,
    h(Problem, { text: model.signOutError }),
    model.isSignedIn ? h('button', { type: 'button', onClick: () => void app.signOut() }, 'Sign out') : null,
    h(
      'p',
      { class: `link ${model.link}`, role: 'status' },
      model.link === 'live' ? 'Live' : model.link === 'opening' ? 'Connecting…' : '',
      model.link === 'lost' ? `Connection lost. Showing the state at ${since}; reconnecting` : '',
    ),
  )
}

function Charts({ app, model }: View): ComponentChild {
  const choices = [
    [6, '6 hours'],
    [24, '24 hours'],
    [24 * 7, '7 days'],
    [24 * 30, '30 days'],
  ] as const
  return h(
    'section',
    { class: 'charts', 'aria-label': 'Over time' },
    h(
      'span',
      { class: 'range' },
      'Last ',
      h(
        'select',
        {
          'aria-label': 'Chart time range',
          value: model.hours,
          onChange: (event: Event) => void app.loadTimelines(Number(textOf(event))),
        },
        choices.map(([hours, text]) => h('option', { key: hours, value: hours }, text)),
      ),
    ),
    h(Chart, { title: 'Versions', data: model.versions }),
    h(Chart, { title: 'Updating and failed', data: model.states }),
  )
}
