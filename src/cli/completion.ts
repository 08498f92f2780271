import { Command } from 'commander'
import type { CommandEntry, ConfigureCommand } from './terminal/command-entry.ts'
import { describeArguments, examples } from './terminal/help-text.ts'
import { EXIT, type Terminal, UsageError } from './terminal/terminal.ts'

interface Completions {
  /** The subcommands typed so far, such as `topic create`; empty at the top level. */
  readonly subcommandPath: string
  readonly words: readonly string[]
}

const SCRIPT_GENERATOR_BY_SHELL: Readonly<Record<string, (completions: readonly Completions[]) => string>> = {
  bash: bashScript,
  // zsh reuses the bash script through bashcompinit.
  zsh: (completions) => `autoload -U +X bashcompinit && bashcompinit\n${bashScript(completions)}`,
  fish: fishScript,
}

export function completionCommand(entries: readonly CommandEntry[]): ConfigureCommand {
  return (command, terminal, run) => {
    describeArguments(command, 'the shell: bash, zsh or fish')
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
      .action((shell: string) => run(() => printCompletionScript(shell, entries, terminal)))
  }
}

async function printCompletionScript(
  shell: string,
  entries: readonly CommandEntry[],
  terminal: Terminal,
): Promise<number> {
  const script = Object.hasOwn(SCRIPT_GENERATOR_BY_SHELL, shell)
    ? SCRIPT_GENERATOR_BY_SHELL[shell]
    : undefined
  if (script === undefined)
    throw new UsageError(
      `there is no completion for ${JSON.stringify(shell)}; there is one for bash, zsh and fish`,
    )
  terminal.stdout.write(script(await allCompletions(entries, terminal)))
  return EXIT.done
}

async function allCompletions(
  entries: readonly CommandEntry[],
  terminal: Terminal,
): Promise<readonly Completions[]> {
  const program = new Command('vltava')
  for (const entry of entries) {
    const configure = await entry.load()
    configure(program.command(entry.usage), terminal, async () => {})
  }
  return collectCompletions(program, [])
}

function collectCompletions(command: Command, path: readonly string[]): readonly Completions[] {
  const names = command.commands.map((sub) => sub.name())
  const choices = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? [])
  const options = command.options
    .flatMap(({ long, short, hidden }) => (hidden ? [] : [long, short]))
    .filter((name) => name != null)
  return [
    { subcommandPath: path.join(' '), words: [...names, ...choices, ...options, '--help'] },
    ...command.commands.flatMap((sub) => collectCompletions(sub, [...path, sub.name()])),
  ]
}

/** No quoting is needed, since command and option names contain no shell metacharacters. */
function bashScript(completions: readonly Completions[]): string {
  const cases = completions.map(
    ({ subcommandPath, words }) => `    '${subcommandPath}') words='${words.join(' ')}' ;;`,
  )
  return `_vltava() {
  local current="\${COMP_WORDS[COMP_CWORD]}" path='' words='' word i
  for ((i = 1; i < COMP_CWORD && i < 3; i++)); do
    word="\${COMP_WORDS[i]}"
    [[ "$word" == -* ]] && break
    path="\${path:+$path }$word"
  done
  _vltava_words "$path" || _vltava_words "\${path%% *}"
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
_vltava_words() {
  case "$1" in
${cases.join('\n')}
    *) return 1 ;;
  esac
}
complete -o default -F _vltava vltava
`
}

function fishScript(completions: readonly Completions[]): string {
  const lines = completions.flatMap(({ subcommandPath, words }) => {
    const names = words.filter((word) => !word.startsWith('-'))
    const options = words.filter((word) => word.startsWith('--')).map((word) => word.slice(2))
    const condition =
      subcommandPath === ''
        ? '__fish_use_subcommand'
        : subcommandPath
            .split(' ')
            .map((word) => `__fish_seen_subcommand_from ${word}`)
            .join('; and ')
    return [
      ...(names.length === 0 ? [] : [`complete -c vltava -n '${condition}' -f -a '${names.join(' ')}'`]),
      ...options.map((option) => `complete -c vltava -n '${condition}' -l ${option}`),
    ]
  })
  return `${lines.join('\n')}\n`
}
