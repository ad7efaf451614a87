import { type ComponentChild, type ComponentChildren, h } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { App } from '../app.ts'
import { ask, sentenceOf } from '../ask.ts'

interface DialogProps {
  app: App
  title: string
  isWide?: boolean
  /** The button that changes something. `run` returns an error message, or undefined when it was done. */
  action?:
    | {
        name: string
        isGrave?: boolean
        isDisabled?: boolean
        run(form: FormData): Promise<string | undefined>
      }
    | undefined
  children?: ComponentChildren
}

/** A modal form. It shows the server's error, or closes when the change is made. */
export function Dialog({ app, title, isWide, action, children }: DialogProps): ComponentChild {
  const dialog = useRef<HTMLDialogElement>(null)
  const [{ isSent, error }, setState] = useState<{ isSent: boolean; error?: string }>({ isSent: false })
  // The browser keeps the focus inside, and gives it back to the button.
  useLayoutEffect(() => {
    const element = dialog.current
    element?.showModal()
    // The focus must not begin on a button that removes something.
    element?.querySelector<HTMLElement>('.grave:focus + button')?.focus()
    return () => element?.close()
  }, [])
  const close = () => app.set({ question: undefined, panel: undefined })
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    if (action === undefined || isSent) return
    setState({ isSent: true })
    const error = await action.run(new FormData(event.currentTarget as HTMLFormElement))
    if (error !== undefined) setState({ isSent: false, error })
    // Another dialog may have taken the place of this one meanwhile.
    else if (dialog.current?.isConnected) close()
  }
  const button = action && {
    type: 'submit',
    class: action.isGrave ? 'grave' : 'main',
    disabled: action.isDisabled,
  }
  return h(
    'dialog',
    { ref: dialog, class: isWide ? 'wide' : undefined, onCancel: close, 'aria-labelledby': 'question' },
    h(
      'form',
      { onSubmit: submit, onKeyDown: ignoreHeldEnter, 'aria-busy': isSent },
      h('h2', { id: 'question' }, title),
      children,
      h(Problem, { text: error }),
      h(
        'p',
        { class: 'buttons' },
        action && h('button', button as object, action.name),
        h('button', { type: 'button', onClick: close }, action === undefined ? 'Close' : 'Cancel'),
      ),
    ),
  )
}

/** The Enter that opened a dialog must not confirm it too. */
function ignoreHeldEnter(event: KeyboardEvent): void {
  if (event.key === 'Enter' && event.repeat) event.preventDefault()
}

/** An error message, if there is one. */
export function Problem({ text }: { text: string | undefined }): ComponentChild {
  return text === undefined ? null : h('p', { class: 'problem', role: 'alert' }, text)
}

/** Fetches a path of the API. The result is empty until the answer for this very path has come. */
export function useAnswer<T>(path: string | undefined): { value?: T; error?: string } {
  const [answer, setAnswer] = useState<{ path?: string; value?: T; error?: string }>({})
  useEffect(() => {
    if (path === undefined) return undefined
    const left = new AbortController()
    ask<T>(path, undefined, left.signal).then(
      value => left.signal.aborted || setAnswer({ path, value }),
      (error: unknown) => left.signal.aborted || setAnswer({ path, error: sentenceOf(error) }),
    )
    return () => left.abort()
  }, [path])
  return answer.path === path ? answer : {}
}
