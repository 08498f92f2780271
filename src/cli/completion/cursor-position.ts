// For shell completion: finds out what a half-typed command expects at the cursor, such as a subcommand, a flag or the name of a topic. It
// walks the Commander definitions of the commands. Commander's own parser cannot be used, because it refuses an unfinished line.
import type { Argument, Command, Option } from 'commander'
import { connectionOptionOf, parseProperties } from '../terminal/spellings.ts'

interface Expected {
  /** The subcommands, flags or choices that may stand at the cursor. */
  readonly words: readonly string[]
  /** What the value at the cursor names, such as a topic or a file; null if there is nothing to look up. */
  readonly kind: ValueKind | null
  /** The start of the word that is not part of the value, such as `--group=`. */
  readonly flagPrefix: string
  /** Whether a value that begins with "-" may be offered. It may not where the command would take it for an option. */
  readonly allowsDash: boolean
  /** The values of the options on the whole line, by Commander's attribute names. */
  readonly options: Readonly<Record<string, string>>
}

interface Parsed {
  command: Command
  argumentCount: number
  /** Set after "--". */
  hasOptionsEnded: boolean
  /** The option whose value is the next word. */
  pending: Option | null
  readonly options: Record<string, string>
}

interface CursorLine {
  /** The words between the name of the program and the word at the cursor. */
  readonly before: readonly string[]
  readonly current: string
  readonly after: readonly string[]
}

/**
 * The first of these that applies stands at the cursor: the value of the option before it, an option if the word begins with "-", a
 * subcommand if the command has any, or the command's next argument.
 */
export function expectedAtCursor(program: Command, { before, current, after }: CursorLine): Expected {
  const { command, argumentCount, hasOptionsEnded, pending } = parse(program, before)
  const { options } = parse(program, [...before, current, ...after])
  const nothing = { words: [], kind: null, flagPrefix: '', allowsDash: hasOptionsEnded, options }
  const optionValue = (option: Option): Expected => ({
    ...nothing,
    words: option.argChoices ?? [],
    kind: optionKind(command, option),
  })
  if (pending?.required === true || (pending !== null && !isFlag(current))) return optionValue(pending)
  if (current.startsWith('-') && !hasOptionsEnded) {
    const found = optionWithValue(command, current)
    if (found?.value != null) {
      const flagPrefix = current.slice(0, current.length - found.value.length)
      return { ...optionValue(found.option), flagPrefix, allowsDash: true }
    }
    const flags = command.options.flatMap(({ long, short, hidden }) => (hidden ? [] : [long, short]))
    return { ...nothing, words: [...flags.filter((flag) => flag != null), '--help'] }
  }
  if (command.commands.length > 0)
    return { ...nothing, words: argumentCount > 0 ? [] : command.commands.map((sub) => sub.name()) }
  const all = command.registeredArguments
  // An option can stand in for the first argument, as kcat's -t does for the topic.
  const isFirstGiven = all[0] !== undefined && all[0].name().replace(/s$/, '') in options
  const argument =
    all[argumentCount + Number(isFirstGiven)] ?? (all.at(-1)?.variadic === true ? all.at(-1) : undefined)
  if (argument === undefined) return nothing
  return { ...nothing, words: argument.argChoices ?? [], kind: argumentKind(command, argument) }
}

/** Follows the words down to their subcommand, and collects its options and the number of its arguments. */
function parse(program: Command, words: readonly string[]): Parsed {
  const parsed: Parsed = {
    command: program,
    argumentCount: 0,
    hasOptionsEnded: false,
    pending: null,
    options: {},
  }
  for (const word of words) {
    const { command, pending } = parsed
    parsed.pending = null
    if (pending !== null && (pending.required || !isFlag(word))) setOption(parsed, pending, word)
    else if (parsed.hasOptionsEnded) parsed.argumentCount++
    else if (word === '--') parsed.hasOptionsEnded = true
    else if (isFlag(word)) {
      const found = optionWithValue(command, word)
      if (found?.value === null) parsed.pending = found.option
      else if (found !== null) setOption(parsed, found.option, found.value)
    } else {
      const sub = command.commands.find((one) => one.name() === word || one.aliases().includes(word))
      if (sub !== undefined) parsed.command = sub
      else if (word !== 'help' || command.commands.length === 0) parsed.argumentCount++
    }
  }
  return parsed
}

function setOption({ command, options }: Parsed, option: Option, value: string): void {
  options[option.attributeName()] = value
  // A client property of another tool, as in `-X brokers=host:7101`, can choose the cluster too.
  if (!option.hidden || !option.flags.endsWith('<name=value>')) return
  for (const [property, text] of parseProperties([value])) {
    const own = command.options.find(({ long }) => long === connectionOptionOf(property))
    if (own !== undefined) options[own.attributeName()] = text
  }
}

function isFlag(word: string): boolean {
  return word.length > 1 && word.startsWith('-')
}

/** The option that takes a value in a word such as `--group`, `--group=billing` or `-eGbilling`. A null value is not in the word. */
function optionWithValue(
  command: Command,
  word: string,
): { readonly option: Option; readonly value: string | null } | null {
  const find = (flag: string): Option | undefined =>
    command.options.find(({ long, short }) => flag === long || flag === short)
  const takesValue = (option: Option): boolean => option.required || option.optional
  if (word.startsWith('--')) {
    const flag = word.split('=', 1)[0]!
    const option = find(flag)
    if (option === undefined || !takesValue(option)) return null
    return { option, value: flag === word ? null : word.slice(flag.length + 1) }
  }
  for (let at = 1; at < word.length; at++) {
    const option = find(`-${word[at]}`)
    if (option === undefined) return null
    if (takesValue(option)) return { option, value: word.slice(at + 1) || null }
  }
  return null
}

export type NameKind =
  | 'topic'
  | 'partition'
  | 'topic-or-partition'
  | 'dead-letter-topic'
  | 'group'
  | 'queue'
  | 'group-or-queue'

export type ValueKind = NameKind | 'file' | 'directory'

/** What a value names follows from the placeholder in the command's definition, so `--results <topic>` completes to topics. */
const KIND_BY_PLACEHOLDER: ReadonlyMap<string, ValueKind> = new Map([
  ['topic', 'topic'],
  ['topics', 'topic'],
  ['topic/partition', 'partition'],
  ['topic[/partition]', 'topic-or-partition'],
  ['dead-letter-topic', 'dead-letter-topic'],
  ['group', 'group'],
  ['queue', 'queue'],
  ['file', 'file'],
  ['path', 'file'],
  ['plan.json', 'file'],
  ['history', 'file'],
  ['directory', 'directory'],
])

/** In these commands, a "group" may also be a queue. */
const COMMANDS_OF_ANY_GROUP: ReadonlySet<string> = new Set(['acl', 'config', 'dlq', 'token'])

export function argumentKind(command: Command, argument: Argument): ValueKind | null {
  return kindOf(command, argument.name())
}

/** An alias has the kind of the option that it stands for. With the placeholder `<name>`, the last word of the flag decides. */
export function optionKind(command: Command, spelling: Option): ValueKind | null {
  const option = command.options.find((one) => one.attributeName() === spelling.attributeName())!
  const placeholder = /[<[](.*?)(?:\.\.\.)?[>\]]$/.exec(option.flags)?.[1] ?? ''
  return kindOf(command, placeholder === 'name' ? option.name().split('-').at(-1)! : placeholder)
}

function kindOf(command: Command, placeholder: string): ValueKind | null {
  const kind = KIND_BY_PLACEHOLDER.get(placeholder) ?? null
  const parent = command.parent?.name() ?? ''
  if (kind === 'group' && COMMANDS_OF_ANY_GROUP.has(parent)) return 'group-or-queue'
  // The topic of `topic create` does not exist yet, and those of `migrate` belong to a Kafka cluster.
  const isElsewhere = parent === 'migrate' || (parent === 'topic' && command.name() === 'create')
  return kind === 'topic' && isElsewhere ? null : kind
}
