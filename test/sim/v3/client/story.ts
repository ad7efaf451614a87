/** A `Wait` begins something that calls `resume` once, later. */
type Wait<T> = (resume: (value: T) => void) => void

/** A `Story` is a client's program. It is a generator, because promises would take the order of events from the seed. */
export type Story<T = void> = Generator<Wait<unknown>, T, unknown>

/** `wait` halts a story until `begin` resumes it. */
export function* wait<T = void>(begin: Wait<T>): Story<T> {
  return (yield begin) as T
}

/** `tell` runs a story, and calls `ended` after its end. */
export function tell(story: Story, ended: () => void = () => {}): void {
  const resume = (value?: unknown): void => {
    const next = story.next(value)
    if (next.done === true) ended()
    else next.value(resume)
  }
  resume()
}
