// For shell completion: splits an unfinished command line into the words that the shell would pass to the command, and quotes a completed
// word for bash. Nothing on the line is ever run.

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/** Stands for text that only the shell could work out, such as the output of `$(...)`. No real argument can contain it. */
export const UNKNOWN_TEXT = '\0'

interface SplitLine {
  /** The words before the last one, without redirections. */
  readonly words: readonly string[]
  /** The word at the end of the text; empty after a space. */
  readonly last: string
  /** Whether the last word follows `<` or `>`. */
  readonly isRedirected: boolean
  readonly openQuote: '' | "'" | '"'
  /** Whether the text ends with a backslash that has yet to escape a character. */
  readonly hasOpenEscape: boolean
}

const VARIABLE = /^\$(?:(\w+)|\{(\w+)\})/
const SUBSTITUTION = /^(?:\$\([^)]*\)?|\$\{[^}]*\}?)/
const UNQUOTED_SUBSTITUTION = /^[<>]?\([^)]*\)?/
const BACKTICKS = /^`[^`]*`?/
const REDIRECTION = /^&?[<>]+[&|]?/

/**
 * Resolves escapes, quotes, variables and `~`, and drops redirections. For example, `consume "my topic" 2>log --gr` has the words `consume`
 * and `my topic`, and `last` is `--gr`. Variables get their values from `env`, so only exported ones are known.
 */
export function splitLine(
  text: string,
  shell: Shell,
  env: Readonly<Record<string, string | undefined>>,
): SplitLine {
  const words: string[] = []
  let word: string | null = null
  let openQuote: SplitLine['openQuote'] = ''
  let isRedirected = false
  const endWord = (): void => {
    if (word === null) return
    if (!isRedirected) words.push(word)
    word = null
    isRedirected = false
  }
  for (let at = 0; at < text.length; at++) {
    const [character, rest] = [text[at]!, text.slice(at)]
    const expansion = expansionAt(rest, openQuote, shell)
    const redirection: RegExpExecArray | null = openQuote === '' ? REDIRECTION.exec(rest) : null
    if (character === '\\' && isEscape(rest[1], openQuote, shell)) {
      if (rest.length === 1) return { words, last: word ?? '', isRedirected, openQuote, hasOpenEscape: true }
      if (text[++at] !== '\n') word = (word ?? '') + text[at]
    } else if (expansion !== null) {
      word = (word ?? '') + (env[expansion[1] ?? expansion[2] ?? ''] ?? UNKNOWN_TEXT)
      at += expansion[0].length - 1
    } else if (character === '~' && word === null) {
      word = (rest[1] === '/' ? env['HOME'] : undefined) ?? UNKNOWN_TEXT
    } else if (redirection !== null) {
      // The 2 of "2>" is no argument.
      if (/^\d$/.test(word ?? '')) word = null
      endWord()
      isRedirected = true
      at += redirection[0].length - 1
    } else if (character === openQuote) openQuote = ''
    else if (openQuote === '' && (character === "'" || character === '"')) {
      openQuote = character
      word ??= ''
    } else if (openQuote === '' && ' \t\n'.includes(character)) endWord()
    else word = (word ?? '') + character
  }
  return { words, last: word ?? '', isRedirected, openQuote, hasOpenEscape: false }
}

function isEscape(next: string | undefined, quote: SplitLine['openQuote'], shell: Shell): boolean {
  if (quote === '') return true
  const escapable = shell === 'fish' ? { "'": "'\\", '"': '"\\$\n' } : { "'": '', '"': '"\\$`\n' }
  return next === undefined ? escapable[quote] !== '' : escapable[quote].includes(next)
}

function expansionAt(text: string, quote: SplitLine['openQuote'], shell: Shell): RegExpExecArray | null {
  if (quote === "'") return null
  return (
    VARIABLE.exec(text) ??
    SUBSTITUTION.exec(text) ??
    (quote === '' ? UNQUOTED_SUBSTITUTION.exec(text) : null) ??
    (shell === 'fish' ? null : BACKTICKS.exec(text))
  )
}

/**
 * Returns the text with which bash completes the last word to `word`. Bash replaces only `replaced`, the part of the last word that follows
 * a character such as `:`, `=` or an open quote. Unlike zsh and fish, bash does not quote what it inserts, so this function does.
 */
export function bashReplacement(word: string, line: SplitLine, replaced: string): string {
  const { last, openQuote, hasOpenEscape } = line
  const kept = hasOpenEscape ? replaced.slice(0, -1) : replaced
  // The quote is closed here, because readline leaves it open after a name that ends with that character.
  const text = kept + quoteForBash(word.slice(last.length), openQuote) + openQuote
  // Readline takes a quote at the start of the replacement for the opening one.
  return openQuote !== '' && text.startsWith(openQuote) ? openQuote + text : text
}

function quoteForBash(text: string, quote: SplitLine['openQuote']): string {
  if (quote === "'") return text.replaceAll("'", "'\\''")
  // Within double quotes, a backslash before "!" prevents history expansion but stays in the word.
  if (quote === '"') return text.replaceAll(/["\\$`]/g, '\\$&').replaceAll('!', '"\\!"')
  return text.replaceAll(/[^\w./,:=@%+\P{ASCII}-]/gu, '\\$&')
}
