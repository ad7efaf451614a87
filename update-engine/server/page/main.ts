import { h, render } from 'preact'
import { App } from './app.ts'
import { now } from './ask.ts'
import { readPlace } from './list.ts'
import { newModel } from './model.ts'
import { Page, titleOf } from './view/page.ts'

/** The redraw interval that keeps relative times such as "in 5 min" current. */
const CLOCK_MS = 15_000

const { filter, machine } = readPlace(location.hash.slice(1))
const app = new App(newModel(filter, machine, now()), draw)

function draw(): void {
  document.title = titleOf(app.model)
  render(h(Page, { app, model: app.model, now: now() }), document.body)
}

draw()
app.start()
setInterval(draw, CLOCK_MS)
addEventListener('keydown', event => {
  const { target } = event
  const isTyping = target instanceof HTMLInputElement || target instanceof HTMLSelectElement
  if (event.key !== '/' || isTyping || document.querySelector('dialog') !== null) return
  event.preventDefault()
  document.getElementById('search')?.focus()
})
