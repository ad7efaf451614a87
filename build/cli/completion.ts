import { COMMON_FLAGS, type Command, type Flag } from './command.ts'
import { type Described, VERB_COMMANDS } from './help-verbs.ts'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/** The scripts list this folder themselves, because starting `orlop` at each Tab would be slow. */
// biome-ignore lint/suspicious/noTemplateCurlyInString: the shell expands these
const MACHINES = '"${ORLOP_HOME:-${XDG_STATE_HOME:-$HOME/.local/state}/orlop}"/machines'

/** The script that completes the commands, flags, values and machines of `orlop` in a shell. */
export function completionScript(shell: Shell, commands: readonly Command[]): string {
  const all = [...VERB_COMMANDS, ...commands]
  const help: Described = {
    name: 'help',
    summary: 'explain a command',
    flags: {},
    operands: { min: 0, max: 1 },
    actions: all.map(({ name }) => name),
  }
  return { bash, zsh, fish }[shell]([...all, help])
}

function flagsOf(command: Described): [string, Flag][] {
  // The verbs have fleetctl's flags, and so no --quiet.
  const common = VERB_COMMANDS.includes(command) ? { help: COMMON_FLAGS.help! } : COMMON_FLAGS
  return Object.entries({ ...command.flags, ...common })
}

function spellings(name: string, { short }: Flag): string[] {
  return short === undefined ? [`--${name}`] : [`--${name}`, `-${short}`]
}

function pathKind({ value }: Flag): 'files' | 'folders' | undefined {
  return value === 'FILE' ? 'files' : value === 'DIR' || value === 'DIRS' ? 'folders' : undefined
}

function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`
}

function bash(commands: readonly Described[]): string {
  const cases = commands.map(command => {
    const flags = flagsOf(command)
    const values = flags
      .filter(([, flag]) => flag.type === 'string')
      .map(([name, flag]) => {
        const offer = flag.choices ? `words=${quote(flag.choices.join(' '))}` : `kind=${pathKind(flag) ?? ''}`
        return `        ${spellings(name, flag).join('|')}) ${offer} ;;`
      })
    return [
      `    ${command.name})`,
      `      flags=${quote(flags.map(([name]) => `--${name}`).join(' '))}`,
      '      case $previous in',
      ...values,
      `        *) actions=${quote(command.actions?.join(' ') ?? '')} kind=${command.completes ?? ''} ;;`,
      '      esac ;;',
    ].join('\n')
  })
  return `# Completion of orlop for bash.
_orlop() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]}
  local words= flags= actions= kind= head= word
  COMPREPLY=()
  # bash splits --flag=value into three words.
  if [[ $current == = ]]; then current=; elif [[ $previous == = ]]; then previous=\${COMP_WORDS[COMP_CWORD-2]}; fi
  if ((COMP_CWORD == 1)); then
    words=${quote(commands.map(({ name }) => name).join(' '))} flags='--help --version'
  else case \${COMP_WORDS[1]} in
${cases.join('\n')}
  esac; fi
  for word in "\${COMP_WORDS[@]:2:COMP_CWORD>2?COMP_CWORD-2:0}"; do
    [[ $word == -- && \${COMP_WORDS[1]} == ssh ]] && return
    [[ " $actions " == *" $word "* ]] && actions=
  done
  if [[ $current == -* ]]; then words=$flags kind=; elif [[ $actions ]]; then words=$actions kind=; fi
  case $kind in
    files) compopt -o default; return ;;
    folders) compopt -o dirnames; return ;;
    machines) for word in ${MACHINES}/*; do [[ -d $word ]] && words+=" \${word##*/}"; done ;;
  esac
  [[ $current == *,* ]] && head=\${current%,*},
  for word in $words; do [[ $head$word == "$current"* ]] && COMPREPLY+=("$head$word"); done
  return 0
}
complete -F _orlop orlop`
}

function zsh(commands: readonly Described[]): string {
  const paths = { files: '_files', folders: '_files -/', machines: '_orlop_machines' }
  const cases = commands.map(command => {
    const specs = flagsOf(command).flatMap(([name, flag]) => {
      const kind = pathKind(flag)
      const choices = flag.choices?.join(' ')
      const offer = choices
        ? flag.isList
          ? `_values -s , ${name} ${choices}`
          : `(${choices})`
        : kind
          ? paths[kind]
          : ' '
      const value =
        flag.type === 'string' ? `:${(flag.value ?? 'VALUE').replaceAll(':', '\\:')}:${offer}` : ''
      const help = flag.help.replaceAll(/[[\]\\:]/g, '\\$&')
      const repeat = flag.multiple || flag.isList ? '*' : ''
      return spellings(name, flag).map(
        word => `${repeat}${word}${value && word.length > 2 ? '=' : ''}[${help}]${value}`,
      )
    })
    if (command.actions) specs.push(`1:action:(${command.actions.join(' ')})`)
    if (command.operands.max > 0)
      specs.push(`*:operand:${command.completes ? paths[command.completes] : ' '}`)
    return `    ${command.name}) _arguments \\\n${specs.map(spec => `      ${quote(spec)}`).join(' \\\n')} ;;`
  })
  return `#compdef orlop
_orlop_machines() {
  compadd -- ${MACHINES}/*(N/:t)
}
_orlop() {
  local -a known=(
${commands.map(({ name, summary }) => `    ${quote(`${name}:${summary}`)}`).join('\n')}
  )
  if ((CURRENT == 2)); then _describe command known; return; fi
  shift words
  ((CURRENT--))
  case $words[1] in
${cases.join('\n')}
  esac
}
# The script works as a file _orlop in $fpath, and when it is sourced.
if [[ $funcstack[1] == _orlop ]]; then _orlop "$@"; else compdef _orlop orlop; fi`
}

function fish(commands: readonly Described[]): string {
  const text = (words: string) => `'${words.replaceAll(/['\\]/g, '\\$&')}'`
  const lines = commands.flatMap(command => {
    const when = (more = '') => `complete -c orlop -n ${text(`__orlop_in ${command.name}${more}`)}`
    const flags = flagsOf(command).map(([name, flag]) => {
      const kind = pathKind(flag)
      const choices = flag.choices?.join(' ')
      const words =
        (flag.isList && choices ? `(__orlop_list ${choices})` : choices) ??
        (kind === 'folders' ? '(__fish_complete_directories)' : undefined)
      const value =
        flag.type === 'boolean' ? '' : kind === 'files' ? ' -r -F' : words ? ` -x -a ${text(words)}` : ' -x'
      return `${when()} -l ${name}${flag.short ? ` -s ${flag.short}` : ''}${value} -d ${text(flag.help)}`
    })
    const actions = command.actions?.join(' ')
    const after = when(actions && ` after ${actions}`)
    return [
      `complete -c orlop -n __orlop_first -a ${command.name} -d ${text(command.summary)}`,
      ...flags,
      ...(actions ? [`${when(` before ${actions}`)} -a ${text(actions)}`] : []),
      ...(command.completes
        ? [`${after} ${command.completes === 'files' ? '-F' : "-a '(__orlop_machines)'"}`]
        : []),
    ]
  })
  return `# Completion of orlop for fish.
function __orlop_first
    test (count (commandline -opc)) -eq 1
end
# __orlop_in COMMAND [before|after ACTION...]
function __orlop_in
    set -l words (commandline -opc)
    test "$words[2]" = $argv[1]; or return 1
    test (count $argv) -eq 1; and return 0
    set -l place before
    for word in $words[3..]
        contains -- $word $argv[3..]; and set place after
    end
    test $place = $argv[2]
end
function __orlop_list
    set -l head (commandline -ct | string replace -r '^-[^=]*=' '' | string replace -r '[^,]*$' '')
    for word in $argv
        echo "$head$word"
    end
end
function __orlop_machines
    set -l home ~/.local/state/orlop
    test -n "$XDG_STATE_HOME"; and set home $XDG_STATE_HOME/orlop
    test -n "$ORLOP_HOME"; and set home $ORLOP_HOME
    for folder in $home/machines/*
        string replace -r '.*/' '' -- $folder
    end
end
complete -c orlop -e
complete -c orlop -f
${lines.join('\n')}`
}
