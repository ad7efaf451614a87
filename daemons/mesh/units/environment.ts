export { type Environment, parseShown, parseVariables } from '#lib/update-conf/environment.ts'

/** `urlsIn` finds the URLs in a list such as `a=http://…,b=http://…` or `["http://…"]`. */
export function urlsIn(text: string | undefined): URL[] {
  return (text?.match(/https?:\/\/(?:\[[\da-f:]+\])?[^\s,"'\]]*/gi) ?? []).flatMap(
    url => URL.parse(url) ?? [],
  )
}
