// Shell completion. The scripts of `vltava completion` call the hidden command `vltava __complete` at each Tab, and this file answers with the
// candidates for the word at the cursor. Users save those scripts in files, so the arguments and the response must stay compatible with a
// script that was saved before an upgrade.
//
// Arguments: the shell, the command up to the cursor, and the rest of the command. Bash adds the text that it will replace, and COMP_TYPE.
// Response: a line with a `Directive`, then a line for each candidate.
import { Command } from 'commander'
import { printableLine } from '../../base/display.ts'
import { addCommands, type CommandEntry } from '../terminal/command-entry.ts'
import type { Terminal } from '../terminal/terminal.ts'
import { expectedAtCursor } from './cursor-position.ts'
import { bashReplacement, SHELLS, splitLine } from './shell-words.ts'

/**
 * Tells the script how to complete. After one of the `words` the shell adds a space, and after one of the `prefixes`, such as `orders/`, it
 * does not. For `file` and `directory`, the shell finds the candidates itself.
 */
type Directive = 'words' | 'prefixes' | 'file' | 'directory'

/** The time limit for fetching names from the cluster. It is short, because the shell does not respond to keys while it waits. */
const LOOKUP_TIMEOUT_MS = 1_000
/** Shells become slow with more candidates, and typing another character narrows them. */
export const CANDIDATES_MAX = 5_000
/** The COMP_TYPE with which bash only shows the candidates. */
const BASH_LISTING = String('?'.charCodeAt(0))

export async function runCompletion(
  args: readonly string[],
  entries: readonly CommandEntry[],
  terminal: Terminal,
): Promise<void> {
  let deadline: NodeJS.Timeout | undefined
  const startDeadline = (): void => {
    // process.exit() would wait for a DNS lookup in the thread pool, which takes many seconds if the name server is unreachable.
    deadline = setTimeout(() => process.kill(process.pid, 'SIGKILL'), LOOKUP_TIMEOUT_MS).unref()
  }
  // Errors are dropped: a message would garble the line, and the command reports the same error when it runs.
  const text = await completionResponse(args, entries, terminal, startDeadline).catch(() => '')
  // The deadline is off during the write, so that the shell never gets half of a name. Then it starts again, in case connections linger.
  clearTimeout(deadline)
  terminal.stdout.write(text, startDeadline)
}

export async function completionResponse(
  [shellName, head = '', tail = '', replaced = '', completionType]: readonly string[],
  entries: readonly CommandEntry[],
  terminal: Terminal,
  onLookup: () => void,
): Promise<string> {
  const shell = SHELLS.find((name) => name === shellName)
  if (shell === undefined) return ''
  // A variable in the word at the cursor stays unknown, because text that is added to it would change its name.
  const line = { ...splitLine(head, shell, terminal.env), last: splitLine(head, shell, {}).last }
  if (line.isRedirected) return response('file', [])
  const whole = splitLine(`${head}${tail} `, shell, terminal.env)
  const before = line.words.slice(1)
  const { words, kind, flagPrefix, allowsDash, options } = expectedAtCursor(
    await addCommands(new Command('vltava'), entries, before),
    { before, current: line.last, after: whole.words.slice(line.words.length + 1) },
  )
  if (kind === 'file' || kind === 'directory') return response(kind, [])
  const typed = line.last.slice(flagPrefix.length)
  let names: readonly string[] = []
  if (kind !== null) {
    const { clusterNames } = await import('./cluster-names.ts')
    onLookup()
    names = await clusterNames({ kind, typed }, options, terminal)
  }
  // Fish does not escape a "~" that it inserts at the start of a word.
  const allowsTilde = shell !== 'fish' || line.last !== ''
  const usable = names.filter((name) => (allowsDash || name[0] !== '-') && (allowsTilde || name[0] !== '~'))
  const matches = selectCandidates([...words, ...usable], typed)
  const forBash = (name: string): string =>
    completionType === BASH_LISTING ? name : bashReplacement(flagPrefix + name, line, replaced)
  return response(
    kind === 'partition' && !typed.includes('/') ? 'prefixes' : 'words',
    matches.map((name) => (shell === 'bash' ? forBash(name) : flagPrefix + name)),
  )
}

/** The sorted names that start with `typed`, without those that a terminal cannot show as they are. */
export function selectCandidates(names: readonly string[], typed: string): readonly string[] {
  const matches = [...new Set(names)]
    .filter((name) => name.startsWith(typed) && printableLine(name) === name)
    .sort()
  // The shell inserts the common prefix of the candidates. Keeping the last match makes that the common prefix of all matches.
  return matches.length > CANDIDATES_MAX
    ? [...matches.slice(0, CANDIDATES_MAX - 1), matches.at(-1)!]
    : matches
}

function response(directive: Directive, candidates: readonly string[]): string {
  return `${[directive, ...candidates].join('\n')}\n`
}
