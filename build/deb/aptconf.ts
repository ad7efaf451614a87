/**
 * Reads apt.conf(5), or what `apt-config dump` says: names in lower case with the value that counts, which is the last
 * one. Comments are what apt takes for them: from `//` or `#` outside of quotes to the end of the line, and `/* … *\/`.
 */
export function parseAptConfiguration(text: string): Map<string, string> {
  const values = new Map<string, string>()
  /** Names of the enclosing blocks. */
  const scopes: string[] = []
  let words: string[] = []
  const take = () => {
    const [name, value] = words
    if (name !== undefined && value !== undefined)
      values.set([...scopes, name.toLowerCase()].join('::'), value)
    words = []
  }
  for (const [, sign, quoted] of text.matchAll(TOKEN)) {
    if (quoted !== undefined) words.push(quoted)
    else if (sign === ';') take()
    else if (sign === '{') {
      scopes.push((words[0] ?? '').toLowerCase())
      words = []
    } else if (sign === '}') {
      take()
      scopes.pop()
    } else if (sign !== undefined) words.push(sign)
  }
  return values
}

/** A comment (no group), a sign or a word, or a text in quotes. */
const TOKEN =
  /\/\*[\s\S]*?(?:\*\/|$)|(?:\/\/|#(?!clear\b|include\b)).*|([;{}]|(?:(?!\/[/*])[^\s;{}"])+)|"([^"\n]*)"/g
