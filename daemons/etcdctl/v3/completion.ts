import type { FlagSpec } from '#lib/cli/flags.ts'
import type { Topic } from '../command.ts'

/** The words that may follow each path, such as `/lease/grant`. The path of the program itself is `/`. */
type Offers = [path: string, words: string][]

const SCRIPTS = {
  bash,
  zsh: (name: string, offers: Offers) =>
    `#compdef ${name}\nautoload -U +X bashcompinit && bashcompinit\n${bash(name, offers)}`,
  fish,
  powershell,
}

export type Shell = keyof typeof SCRIPTS
export const SHELLS = Object.keys(SCRIPTS) as Shell[]

/** `completionScript` returns a script that completes commands and flags. */
export function completionScript(
  shell: Shell,
  { name, commands, globals }: { name: string; commands: readonly Topic[]; globals: readonly FlagSpec[] },
): string {
  const offers: Offers = []
  const visit = (path: string, { commands = [], flags = [] }: Pick<Topic, 'commands' | 'flags'>): void => {
    const words = [
      ...commands.map(command => command.name),
      ...[...flags, ...globals].map(({ names }) => `--${names[0]}`),
    ]
    offers.push([path || '/', words.join(' ')])
    for (const command of commands) visit(`${path}/${command.name}`, command)
  }
  visit('', { commands })
  return SCRIPTS[shell](name, offers)
}

function bash(name: string, offers: Offers): string {
  return `_${name}_words() {
  case $1 in
${offers.map(([path, words]) => `    ${path}) echo '${words}' ;;`).join('\n')}
    *) return 1 ;;
  esac
}
_${name}() {
  local at= word
  for word in "\${COMP_WORDS[@]:1:$((COMP_CWORD - 1))}"; do
    [ -n "$word" ] && _${name}_words "$at/$word" >/dev/null && at=$at/$word
  done
  COMPREPLY=($(compgen -W "$(_${name}_words "\${at:-/}")" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _${name} ${name}
`
}

function fish(name: string, offers: Offers): string {
  return `function __${name}_words
  set -l at ''
  for word in (commandline -opc)[2..-1]
    contains -- "$at/$word" ${offers.map(([path]) => path).join(' ')}; and set at "$at/$word"
  end
  switch "$at/"
${offers.map(([path, words]) => `    case ${path.replace(/\/?$/, '/')}\n      printf '%s\\n' ${words}`).join('\n')}
  end
end
complete -c ${name} -a '(__${name}_words)'
`
}

function powershell(name: string, offers: Offers): string {
  return `Register-ArgumentCompleter -Native -CommandName ${name} -ScriptBlock {
  param($typed, $line)
  $offers = @{
${offers.map(([path, words]) => `    '${path.replace(/\/?$/, '/')}' = '${words}'`).join('\n')}
  }
  $at = '/'
  foreach ($word in $line.CommandElements | Select-Object -Skip 1) {
    if ($offers.ContainsKey("$at$word/")) { $at = "$at$word/" }
  }
  $offers[$at].Split(' ') | Where-Object { $_.StartsWith($typed) }
}
`
}
