// Builds the "Did you mean ...?" of an unknown command. Commander's own suggestion compares spellings only, and only among the commands of
// one level, so it takes "tail" for a typo of "acl". This file also knows other tools' words, plurals, swapped words, and the other levels.
import type { Command } from 'commander'
import { printableLine } from '../../base/display.ts'
import { editDistance } from '../../base/parsing.ts'

const SUGGESTIONS_MAX = 4
const PREFIX_MIN_LENGTH = 3
/**
 * Two typos are tolerated only in names of at least this length. Shorter words that differ in two letters are mostly other words, such as
 * "import" and "export".
 */
const TWO_TYPOS_MIN_LENGTH = 8

type Commands = readonly Command[]
type Matcher = (word: string, among: Commands) => Commands

/** `path` is the part of the command line that named a command, and `words` is the rest. `program` has every command loaded. */
export function unknownCommandMessage(
  program: Command,
  path: readonly string[],
  words: readonly string[],
): string {
  const found = suggestCommands(program, path, words).map((command) => `"vltava ${command}"`)
  const advice =
    found.length === 0
      ? `Run "${['vltava', ...path].join(' ')} --help" for the list of commands.`
      : `Did you mean ${new Intl.ListFormat('en', { type: 'disjunction' }).format(found)}?`
  return `error: unknown command '${printableLine(words[0]!)}'\n(${advice})\n`
}

/**
 * Suggests only the best kind of match. A noun with a verb is best, then one of `PHRASES`, and then the rest of `candidates` in their
 * order.
 */
export function suggestCommands(
  program: Command,
  path: readonly string[],
  words: readonly string[],
): readonly string[] {
  const [word = '', next = ''] = words.map((text) => text.toLowerCase())
  const parent = path.reduce((command, name) => byName(name, command.commands)[0]!, program)
  const pairs = parent === program ? [...pairsOf(program, word, next), ...pairsOf(program, next, word)] : []
  const phrase = entryOf(PHRASES, [...path, word].join(' '))
  if (pairs.length === 0 && phrase.length > 0) return phrase
  const own = parent.commands
  // At the top level, the user may have typed a subcommand without its parent. Below it, the user may have meant a top-level command.
  const others =
    parent === program
      ? own.flatMap(({ commands }) => commands)
      : program.commands.filter((one) => one !== parent)
  const candidates = [
    pairs,
    ...[byName, bySynonym].map((match) => match(word, own)),
    byPlural(word, own).map(listOf),
    byName(word, others),
    parent === program ? bySynonym(word, others) : [],
    bySpelling(word, own),
    parent === program ? bySpelling(word, others) : [],
  ]
  const best = candidates.find((commands) => commands.length > 0) ?? []
  return [...new Set(best.map(fullName))].slice(0, SUGGESTIONS_MAX)
}

/** The subcommands that a noun and a verb name together, as "topics" and "ls" do. */
function pairsOf(program: Command, noun: string, verb: string): Commands {
  return byAnyMeans(noun, program.commands).flatMap(({ commands }) => byAnyMeans(verb, commands))
}

/** A plural alone, as in "vltava topics", asks for a list. */
function listOf(command: Command): Command {
  return byName('list', command.commands)[0] ?? command
}

const byName: Matcher = (word, among) =>
  among.filter((one) => one.name() === word || one.aliases().includes(word))

const byPlural: Matcher = (word, among) => (word.endsWith('s') ? byName(word.slice(0, -1), among) : [])

const bySynonym: Matcher = (word, among) =>
  entryOf(SYNONYMS, word)
    .map((name) => byName(name, among))
    .find((found) => found.length > 0) ?? []

const bySpelling: Matcher = (word, among) => {
  const mistyped = among.filter((one) => isTypo(word, one.name()))
  const least = Math.min(...mistyped.map((one) => editDistance(word, one.name())))
  if (mistyped.length > 0) return mistyped.filter((one) => editDistance(word, one.name()) === least)
  return word.length < PREFIX_MIN_LENGTH ? [] : among.filter((one) => one.name().startsWith(word))
}

const byAnyMeans: Matcher = (word, among) =>
  [byName, bySynonym, byPlural, bySpelling]
    .map((match) => match(word, among))
    .find((found) => found.length > 0) ?? []

function isTypo(word: string, name: string): boolean {
  if (Math.abs(word.length - name.length) > 2) return false
  for (let i = 1; i < word.length; i++)
    if (word.slice(0, i - 1) + word[i] + word[i - 1] + word.slice(i + 1) === name) return true
  // A short word with another first letter is another word, such as "set" for "get".
  if (name.length <= 4 && word[0] !== name[0]) return false
  return editDistance(word, name) <= (name.length < TWO_TYPOS_MIN_LENGTH ? 1 : 2)
}

function entryOf(table: typeof PHRASES, key: string): readonly string[] {
  return Object.hasOwn(table, key) ? table[key]! : []
}

function fullName(command: Command): string {
  return command.parent?.parent ? `${fullName(command.parent)} ${command.name()}` : command.name()
}

/**
 * The names under which users of other tools look for a command, each with the command names that it may mean. The first of those that
 * exists at that place of the command line is suggested. They never make a command run.
 */
export const SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  ...each('show info get inspect view', ['describe', 'status', 'list']),
  ...each('ls list', ['list', 'describe', 'status']),
  ...each('status describe', ['describe', 'status', 'list']),
  ...each('rm del delete remove drop destroy', ['delete', 'remove', 'remove-voter', 'unregister', 'cancel']),
  ...each('create add new make', ['create', 'add', 'add-voter', 'schedule', 'set']),
  ...each('alter update edit modify change set', ['alter', 'update', 'set']),
  ...each('cat tail read sub subscribe consumer receive', ['consume']),
  ...each('pub publish send write put producer', ['produce']),
  ...each('seek rewind reset-offsets', ['reset']),
  ...each('trim trim-prefix truncate purge', ['delete-records']),
  ...each('retry redrive', ['replay']),
  ...each('consumer-group consumer-groups consumers', ['group']),
  ...each('ctx context contexts', ['profile']),
  ...each('perf benchmark', ['bench']),
  start: ['up'],
  stop: ['down'],
  rebalance: ['balance'],
  decommission: ['drain'],
  recommission: ['uncordon'],
  grant: ['add'],
  revoke: ['remove'],
  switch: ['use'],
  txn: ['transaction'],
}

/** Maps typed words to whole command lines, for the cases in which replacing one word does not lead to the right command. */
export const PHRASES: Readonly<Record<string, readonly string[]>> = {
  ...each('start run', ['cluster up', 'serve']),
  ...each('status info ps', ['cluster status']),
  ...each('lag offsets', ['group describe']),
  ...each('node nodes', ['broker list']),
  ...each('job jobs', ['queue jobs']),
  ...each('import diff', ['apply']),
  ...each('login connect', ['profile add']),
  ...each('cron schedules', ['timer schedule', 'timer list']),
  metadata: ['cluster status', 'topic list'],
  security: ['user', 'acl'],
  logs: ['cluster logs'],
  restart: ['cluster down', 'cluster up'],
  'cluster restart': ['cluster down', 'cluster up'],
  'cluster create': ['cluster up'],
  'cluster metadata': ['cluster status'],
  'cluster brokers': ['broker list'],
  'broker start': ['serve'],
  'broker logs': ['cluster logs'],
  'topic add-partitions': ['topic alter'],
  'group lag': ['group describe'],
  'group offsets': ['group describe'],
}

function each(words: string, names: readonly string[]): Record<string, readonly string[]> {
  return Object.fromEntries(words.split(' ').map((word) => [word, names]))
}
