/** `skein completion`. Each script holds a table of the declared commands and flags, so the Tab key starts no program. */

import { Argument, type Command } from 'commander'
import type { CliDeps } from '../deps.js'
import { addExamples } from './examples.js'

/**
 * What may follow a position in the command line. The positions are a command (`skein node`), its flags (`skein node ls -`), and a flag
 * that takes a value (`skein node ls --format`). Without words, the shell offers files.
 */
type Row = readonly [position: string, words: readonly string[]]

const scripts = { bash, zsh, fish }

export function addCompletionCommand(program: Command, deps: CliDeps): void {
  addExamples(program, [
    'skein completion bash > ~/.local/share/bash-completion/completions/skein',
    'skein completion fish > ~/.config/fish/completions/skein.fish',
  ])
  program
    .command('completion')
    .description('generate a shell completion script; for zsh, add this to ~/.zshrc: source <(skein completion zsh)')
    .addArgument(new Argument('<shell>').choices(Object.keys(scripts)))
    .action((shell: keyof typeof scripts) => deps.stdout.write(scripts[shell](rowsOf(program, 'skein'))))
}

function rowsOf(command: Command, position: string): readonly Row[] {
  const help = command.createHelp()
  const [commands, options] = [help.visibleCommands(command), help.visibleOptions(command)]
  return [
    [position, [...commands.map((each) => each.name()), ...(command.registeredArguments[0]?.argChoices ?? [])]],
    [`${position} -`, options.flatMap(({ long }) => long ?? [])],
    ...options
      .filter(({ required }) => required)
      .flatMap(({ long, short, argChoices = [] }) =>
        [long, short].filter(Boolean).map((flag): Row => [`${position} ${flag}`, argChoices]),
      ),
    ...commands.flatMap((each) => [each.name(), ...each.aliases()].flatMap((name) => rowsOf(each, `${position} ${name}`))),
  ]
}

/** For bash and zsh. `_skein_offer` takes the words up to the cursor, and sets `offer`. bash makes a word of each `=`. */
function sharedFunctions(rows: readonly Row[]): string {
  return `_skein_after() {
  case $1 in
${rows.map(([position, words]) => `    '${position}') offer='${words.join(' ')}' ;;`).join('\n')}
    *) offer=; return 1 ;;
  esac
}

_skein_offer() {
  local place=skein flag=
  while [ $# -gt 1 ]; do
    if [ -n "$flag" ]; then [ "$1" = '=' ] || flag=
    elif [ "$1" = -- ]; then offer=; return
    elif [ "$1" != - ] && _skein_after "$place $1"; then
      case $1 in -*) flag=" $1" ;; *) place="$place $1" ;; esac
    fi
    shift
  done
  case $flag$1 in -*) flag=' -' ;; esac
  _skein_after "$place$flag"
}
`
}

function bash(rows: readonly Row[]): string {
  return `${sharedFunctions(rows)}
_skein() {
  local offer
  _skein_offer "\${COMP_WORDS[@]:1:COMP_CWORD}"
  COMPREPLY=($(compgen -W "$offer" -- "\${COMP_WORDS[COMP_CWORD]#=}"))
}
complete -o default -F _skein skein
`
}

/** The script is either sourced, or loaded from `fpath` as the body of `_skein`. */
function zsh(rows: readonly Row[]): string {
  return `#compdef skein
${sharedFunctions(rows)}
_skein() {
  local offer
  _skein_offer "\${(@)words[2,CURRENT]}"
  compadd -- \${=offer} || _files
}
if [ "$funcstack[1]" = _skein ]; then
  _skein
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
  compdef _skein skein
fi
`
}

function fish(rows: readonly Row[]): string {
  return `function __skein_after
  switch $argv[1]
${rows.map(([position, words]) => `    case '${position}'; echo '${words.join(' ')}'`).join('\n')}
    case '*'; return 1
  end
end

function __skein_offer
  set -l place skein
  set -l flag
  for word in (commandline -opc)[2..-1]
    if test -n "$flag"
      set flag
    else if test "$word" = --
      return 1
    else if test "$word" != -; and __skein_after "$place $word" >/dev/null
      if string match -q -- '-*' $word; set flag " $word"; else; set place "$place $word"; end
    end
  end
  if test -z "$flag"; and string match -q -- '-*' (commandline -ct); set flag ' -'; end
  __skein_after "$place$flag" | string match -ar '\\S+'
end
complete -c skein -f -n '__skein_offer >/dev/null' -a '(__skein_offer)'
`
}
