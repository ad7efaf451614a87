import { deedsOf } from './scripts.ts'

export interface Script {
  package: string
  text: string
}

/** One line names this many users or paths. */
const NAMED_MAX = 8
const ASSIGNMENT = /^\s*([A-Za-z_]\w*)=["']?([\w./-]+)["']?\s*$/gm
const REDIRECTION = /^[^#\n]*?[^>]>>?\s*(["$/][^\s;|&]*)/gm
const ACCOUNTS = /^(adduser|addgroup|useradd|groupadd)$/
const FILES = /^(chown|chgrp|chmod|dpkg-statoverride|mkdir|touch|sed)$/
/** These write only to their last operand. `mv` is not among them, since it serves upgrades. */
const COPIES = /^(ucf|install|ln|cp)$/
const LASTING = /^\/(etc|var)\/(?!tmp\/)[\w./@+-]+(?<!\.bak|\.old|\.dpkg-\w+)$/

/**
 * Says what a recipe may have to add because no script runs: one line for each package and remedy. Questions to the
 * user, steps of upgrades and changes of the initrd need none.
 *
 * @param name of the extension
 * @param supplied the text of its own files, its sysusers.d and its tmpfiles.d; whatever that names is taken care of
 */
export function adviceOn(scripts: readonly Script[], name: string, supplied: string): string[] {
  const folder = `image/extensions/${name}`
  const known = new Set(supplied.split(/[^\w./@+-]+/))
  const lines: string[] = []
  for (const [one, own] of Map.groupBy(scripts, script => script.package)) {
    const commands = own.flatMap(({ text }) => commandsOf(text))
    const say = (pick: (program: string, words: string[]) => string[], line: (list: string) => string) => {
      const all = commands.flatMap(([program = '', ...words]) => pick(program.replace(/^.*\//, ''), words))
      const found = [...new Set(all)].filter(item => !known.has(item.split(' to ')[0]!))
      const more = found.length > NAMED_MAX ? ` and ${found.length - NAMED_MAX} more` : ''
      if (found.length > 0) lines.push(`${one} would ${line(found.slice(0, NAMED_MAX).join(', ') + more)}`)
    }
    say(
      (program, words) =>
        ACCOUNTS.test(program) ? words.filter(word => !/^-|[<>]/.test(word)).slice(-1) : [],
      list =>
        `add the account ${list}: put it into ${folder}/usr/lib/sysusers.d/${name}.conf, and its number into image/accounts.json`,
    )
    say(
      pathsOf,
      list =>
        `set up ${list}: if it is needed, add a line to ${folder}/usr/lib/tmpfiles.d/${name}.conf, or write it in cloud-config`,
    )
    say(linksOf, list => `link ${list}: add the link to ${folder}, or use the target`)
    say(
      (program, words) => (program === 'setcap' ? words.filter(word => /^\/(?!dev\/)/.test(word)) : []),
      list => `give capabilities to ${list}: run it as root`,
    )
    say(
      program => (program === 'dkms' ? ['a kernel module'] : []),
      list => `build ${list}, which an extension cannot do`,
    )
  }
  return lines
}

/** Returns the words of a script's commands, with its constants filled in. A redirection counts as `touch`. */
function commandsOf(script: string): string[][] {
  const constants = new Map([...script.matchAll(ASSIGNMENT)].map(([, key, value]) => [key, value!]))
  const written = [...script.matchAll(REDIRECTION)].map(([, path]) => `touch ${path}`)
  return [...deedsOf(script), ...written].map(deed =>
    deed
      .replaceAll(/\$\{?(\w+)\}?/g, (word, key) => constants.get(key) ?? word)
      .replaceAll(/["']|\s\d?>.*/g, '')
      .split(' '),
  )
}

function pathsOf(program: string, words: string[]): string[] {
  const targets = FILES.test(program) ? words : COPIES.test(program) ? words.slice(-1) : []
  return targets.map(word => word.replace(/\/$/, '')).filter(word => LASTING.test(word))
}

function linksOf(program: string, words: string[]): string[] {
  const at = words.indexOf('--install')
  const [link = '', , target = ''] = words.slice(at + 1)
  return program === 'update-alternatives' && at >= 0 && target !== '' ? [`${link} to ${target}`] : []
}
