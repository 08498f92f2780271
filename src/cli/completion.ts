// `vltava completion` prints the completion script of a shell. At each Tab the script passes the command line to `vltava __complete`
// (completion/complete.ts), and treats its response as plain text. The names of topics and groups come from other users, so they must never
// reach `eval`, `compgen -W` or an unquoted expansion.
//
// The arguments of `__complete` are the shell, the command line up to the cursor, and the rest of it. Bash adds the text that it will
// replace, and COMP_TYPE. The first line of the response is a directive, and each further line a candidate. The shell adds a space after
// one of the `words`, but not after one of the `prefixes`. For `file` and `directory`, it finds the candidates itself.
import type { Command } from 'commander'
import { SHELLS, type Shell } from './completion/shell-words.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { type Terminal, UsageError } from './terminal/terminal.ts'

export function addCompletionCommand(command: Command, run: RunAction): void {
  command
    .argument('<shell>', 'the shell: bash, zsh or fish')
    .addHelpText(
      'after',
      '\nTo keep completion, put the line for your shell into ~/.bashrc, ~/.zshrc or ~/.config/fish/config.fish.',
    )
    .addHelpText(
      'after',
      examples(
        // The bash 3.2 of macOS cannot source a pipe.
        'eval "$(vltava completion bash)"',
        'source <(vltava completion zsh)',
        'vltava completion fish | source',
      ),
    )
    .action(run(printScript))
}

function printScript(name: string, _options: object, terminal: Terminal): void {
  const shell = SHELLS.find((one) => one === name)
  if (shell === undefined)
    throw new UsageError(
      `there is no completion for ${JSON.stringify(name)}; there is one for bash, zsh and fish`,
    )
  terminal.stdout.write(SCRIPT_BY_SHELL[shell])
}

// The bash 3.2 of macOS has no compopt, so there every word without a candidate falls back to file names.
const BASH = `_vltava() {
  local response directive program=vltava
  [[ $1 == */* && -x $1 ]] && program=$1
  { response=$("$program" __complete bash "\${COMP_LINE:0:COMP_POINT}" "\${COMP_LINE:COMP_POINT}" "$2" "\${COMP_TYPE-}" </dev/null) || :; } 2>/dev/null
  COMPREPLY=()
  { read -r directive; IFS=$'\\n' read -r -d '' -a COMPREPLY || :; } <<<"$response"
  case $directive in
    prefixes) compopt -o nospace ;;
    file) compopt -o default ;;
    directory) compopt -o dirnames ;;
  esac 2>/dev/null
  return 0
}
if type compopt >/dev/null 2>&1; then
  complete -F _vltava vltava
else
  complete -o default -F _vltava vltava
fi
`

// The script works both when it is sourced and as a file named _vltava in $fpath.
const ZSH = `#compdef vltava
_vltava() {
  local program=vltava
  local -a response
  [[ $words[1] == */* && -x $words[1] ]] && program=$words[1]
  response=("\${(@f)$("$program" __complete zsh "\${(j: :)words[1,CURRENT-1]} $QIPREFIX$PREFIX" "$SUFFIX$compstate[quote] \${(j: :)words[CURRENT+1,-1]}" </dev/null 2>/dev/null)}")
  case $response[1] in
    words) compadd -- "\${(@)response[2,-1]}" ;;
    prefixes) compadd -S '' -- "\${(@)response[2,-1]}" ;;
    file) compset -P 1 '--*='; _files ;;
    directory) compset -P 1 '--*='; _files -/ ;;
    *) return 1 ;;
  esac
}
if [[ $funcstack[1] == _vltava ]]; then
  _vltava "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i -D }
  compdef _vltava vltava
fi
`

// Fish does not reveal the words after the cursor. For a command that it does not know, fish completes file names.
const FISH = `function __vltava_complete
    set -l program (commandline -opc | string match -rv '^\\w+=')[1]
    string match -q '*/*' -- $program; and test -x $program; or set program vltava
    set -l head (commandline -cp | string collect)
    set -l response ($program __complete fish "$head" </dev/null 2>/dev/null)
    set -l word (commandline -ct)
    switch "$response[1]"
        case words prefixes
            string join \\n -- $response[2..]
        case file
            complete -C "__vltava_no_such_command $word"
        case directory
            complete -C "__vltava_no_such_command $word" | string match -- '*/'
    end
end
complete -c vltava -e
complete -c vltava -f -a '(__vltava_complete)'
`

export const SCRIPT_BY_SHELL: Readonly<Record<Shell, string>> = { bash: BASH, zsh: ZSH, fish: FISH }
