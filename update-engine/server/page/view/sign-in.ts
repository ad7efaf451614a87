import { type ComponentChild, h } from 'preact'
import { useState } from 'preact/hooks'
import type { View } from './page.ts'

/** Asks for a token, which a user needs to gain read access or to make changes. */
export function SignIn({ app, model }: View): ComponentChild {
  const [problem, setProblem] = useState<string>()
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    const token = new FormData(event.currentTarget as HTMLFormElement).get('token')
    setProblem(await app.signIn(String(token).trim()))
  }
  return h(
    'main',
    { class: 'sign-in' },
    h('h1', null, 'Updates'),
    h(
      'form',
      { onSubmit: submit },
      h(
        'label',
        null,
        'Token',
        h('input', { name: 'token', type: 'password', required: true, autocomplete: 'current-password' }),
      ),
      h(
        'p',
        { class: 'buttons' },
        h('button', { type: 'submit', class: 'main' }, 'Sign in'),
        model.role === 'none'
          ? null
          : h('button', { type: 'button', onClick: () => app.set({ isSigningIn: false }) }, 'Cancel'),
      ),
      problem === undefined ? null : h('p', { class: 'problem', role: 'alert' }, problem),
      h(
        'p',
        { class: 'hint' },
        'On the server, ',
        h('code', null, 'orlop serve token NAME --data DIR'),
        ' creates one; with --role admin it can change roll-outs.',
      ),
    ),
  )
}
