import { h, render } from 'preact'
import { Page } from './page.ts'

render(h(Page, null), document.body)
// With --port, the address of the next start differs only in its fragment, for which a browser loads nothing.
addEventListener('hashchange', () => location.reload())
