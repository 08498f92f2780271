// Splits a shell script into its simple commands without running it. `bash -n` judges the syntax; this only finds the words.

export interface ShellCommand {
  /** Without quotes and redirections. An expansion such as `$pid` or `$(date)` stays as a `$`. */
  readonly words: readonly string[]
  /** The line of the script in which it starts, from 0. */
  readonly line: number
}

const SUBSTITUTION = String.raw`\$\((?:[^()'"]|'[^']*'|"(?:[^"\\]|\\.)*"|\([^()]*\))*\)`
const WORD = String.raw`(?:${SUBSTITUTION}|'[^']*'|"(?:${SUBSTITUTION}|[^"\\]|\\.)*"|\\.|[^\s|&;()<>'"\\])+`
const TOKENS = new RegExp(
  [
    String.raw`(?<blank>[ \t]+|\\\n|#[^\n]*|(?:\d*|&)[<>]+&?[ \t]*${WORD})`,
    String.raw`(?<separator>[\n|&;()<>])`,
    `(?<word>${WORD})`,
  ].join('|'),
  'gs',
)
const HERE_DOCUMENT = /(?<!<)(<<-? ?['"]?(\w+)['"]?.*\n)([\s\S]*?^\t*\2)$/gm

const countLines = (text: string): number => text.split('\n').length - 1

function unquote(word: string): string {
  return word.replaceAll(
    /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)/gs,
    (_, single?: string, double?: string, escaped?: string) =>
      single ?? double?.replaceAll(/\\([\\"])/g, '$1') ?? (escaped === '\n' ? '' : escaped!),
  )
}

/** Includes the commands inside of `$(...)`, before the command that holds them. */
export function shellCommands(script: string, firstLine = 0): readonly ShellCommand[] {
  const text = script.replaceAll(
    HERE_DOCUMENT,
    (_, opening: string, _end: string, body: string) => opening + '\n'.repeat(countLines(body)),
  )
  const commands: ShellCommand[] = []
  let current: { readonly words: string[]; readonly line: number } | null = null
  for (const { groups, index } of `${text}\n`.matchAll(TOKENS)) {
    const { word, separator } = groups!
    if (separator !== undefined && current !== null) {
      commands.push(current)
      current = null
    }
    if (word === undefined) continue
    const line = firstLine + countLines(text.slice(0, index))
    const plain = word.replaceAll(new RegExp(SUBSTITUTION, 'gs'), (substitution) => {
      commands.push(...shellCommands(substitution.slice('$('.length, -1), line))
      return '$'
    })
    current ??= { words: [], line }
    current.words.push(unquote(plain))
  }
  return commands
}
