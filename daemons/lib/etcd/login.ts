const LOGIN = /(:\/\/)[^\s/]*@/g

/** `hideLogins` removes user and password from the URLs in a text, for messages and logs. */
export function hideLogins(text: string): string {
  return text.replace(LOGIN, '$1(hidden)@')
}
