// Lets a command accept the options of kcat, rpk and Kafka's tools. A spelling is such a tool's name for an option. It is accepted only
// with the meaning that it has in its own tool; otherwise the error names what to use instead. Spellings are left out of the help and of
// completion, and docs/reference/other-clis.md lists them.
//
// This file adds tables of spellings to a Commander definition, and has the tables that `produce`, `consume`, `topic` and `group` share.
import { type Command, Option, type OptionValues } from 'commander'
import { assert } from '../../base/assert.ts'
import { collectRepeatedOption } from './repeated-options.ts'
import { UsageError } from './terminal.ts'

/** Values of our options, by their long names. */
export type OwnOptions = Readonly<Record<string, true | string | readonly string[]>>

/**
 * Translates a spelling into Vltava's options, given all of its values and the command's other options. Throws a UsageError if it cannot.
 */
export type Translate = (values: readonly string[], options: OptionValues) => OwnOptions

export interface Spellings {
  /** Other names of an option, such as `{ '--replicas': '--replication-factor' }`. */
  readonly aliases?: Readonly<Record<string, string>>
  /** The option with which other tools give the command's first argument. */
  readonly argument?: string
  /** Flags that ask for what the command does anyway. */
  readonly ignored?: readonly string[]
  readonly translated?: Readonly<Record<string, OwnOptions | Translate>>
  /** What to do instead of these flags or subcommands. A key may list several, separated by commas. */
  readonly refused?: Readonly<Record<string, string>>
}

/** Adds the spellings of the tables to the command. Call it after the command's own options and subcommands are defined. */
export function withSpellings(command: Command, ...tables: readonly Spellings[]): Command {
  for (const { aliases = {}, argument, ignored = [], translated = {} } of tables) {
    for (const [flags, long] of Object.entries(aliases)) addAlias(command, flags, long)
    for (const flags of ignored) addHidden(command, flags)
    for (const [flags, meaning] of Object.entries(translated)) addTranslated(command, flags, meaning)
    if (argument !== undefined) addArgumentOption(command, argument)
  }
  const refused = tables.flatMap((table) => Object.entries(table.refused ?? {}))
  refuse(
    command,
    new Map(refused.flatMap(([words, advice]) => words.split(', ').map((one) => [one, advice]))),
  )
  return command
}

function ownOption(command: Command, long: string): Option {
  const option = command.options.find((one) => one.long === long)
  assert(option !== undefined, 'a spelling stands for an option of its command')
  return option
}

function addAlias(command: Command, flags: string, long: string): void {
  const option = ownOption(command, long)
  const alias = new Option(option.required ? `${flags} <value>` : flags).hideHelp()
  alias.attributeName = () => option.attributeName()
  if (option.parseArg !== undefined) alias.parseArg = option.parseArg
  command.addOption(alias)
}

function addHidden(command: Command, flags: string): Option {
  const option = new Option(flags).hideHelp()
  command.addOption(option.required ? option.argParser(collectRepeatedOption) : option)
  return option
}

/** Just before the command runs, the spelling's values are translated, and the result is parsed as if the user had typed it. */
function addTranslated(command: Command, flags: string, meaning: OwnOptions | Translate): void {
  const option = addHidden(command, flags)
  command.hook('preAction', () => {
    const given: true | readonly string[] | undefined = command.getOptionValue(option.attributeName())
    // Commander gives a flag that begins with --no- the value true while it is absent.
    if (given === undefined || (option.negate && given === true)) return
    const own = typeof meaning === 'function' ? meaning(given === true ? [] : given, command.opts()) : meaning
    for (const [long, value] of Object.entries(own)) {
      const target = ownOption(command, long)
      const name = target.attributeName()
      const isGiven = command.getOptionValueSource(name) === 'cli' && command.getOptionValue(name) !== value
      if (isGiven && target.parseArg !== collectRepeatedOption)
        throw new UsageError(
          `${flags.replace(/ <.*/, '')} sets ${long}, which another option sets too; use one of them`,
        )
      command.parseOptions(value === true ? [long] : [value].flat().map((one) => `${long}=${one}`))
    }
  })
}

/** Adds an option whose values count as the command's first arguments, so that `-t orders` means `orders`. */
function addArgumentOption(command: Command, flags: string): void {
  const values: string[] = []
  command.on(`option:${addHidden(command, flags).name()}`, (value: string) => values.push(value))
  const parse = command.parseOptions.bind(command)
  command.parseOptions = (args) => {
    const { operands, unknown } = parse(args)
    return { operands: [...values.splice(0), ...operands], unknown }
  }
}

/** Wraps the command's parser. If the first unknown option, or a word in the place of a subcommand, has an advice, it throws that. */
function refuse(command: Command, adviceByWord: ReadonlyMap<string, string>): void {
  const parse = command.parseOptions.bind(command)
  command.parseOptions = (args) => {
    const parsed = parse(args)
    if (parsed.unknown.some((word) => word === '-h' || word === '--help')) return parsed
    const words = command.commands.length === 0 ? parsed.unknown.slice(0, 1) : subcommandWords(command)
    // The message leaves out an attached value, because it may be a secret.
    const word = words.map((one) => /^(?:-[^-]|[^=]*)/.exec(one)![0]).find((one) => adviceByWord.has(one))
    if (word !== undefined) throw new UsageError(`${word}: ${adviceByWord.get(word)}`)
    return parsed
  }
}

/** What stands in the place of the subcommand. Kafka's scripts have a flag for it, anywhere among their other flags. */
function subcommandWords(command: Command): readonly string[] {
  const words = command.parent?.args.slice(1) ?? []
  return words[0]?.startsWith('-') === true ? words : words.slice(0, 1)
}

/**
 * How to handle a `name=value` property. Either `option` takes its value, or `values` translates single values, and any other value is
 * refused with the advice `otherwise`.
 */
type PropertyRule =
  | { readonly option: string }
  | { readonly values?: Readonly<Record<string, OwnOptions>>; readonly otherwise: string }

/** A key may list several names, separated by commas. */
type PropertyRules = Readonly<Record<string, PropertyRule>>

const USE_TLS = 'for TLS, give --bootstrap an address that begins with wss://, or give --ca <file>'

const CONNECTION_PROPERTIES: PropertyRules = {
  'bootstrap.servers, metadata.broker.list, brokers': { option: '--bootstrap' },
  'sasl.username, user': { option: '--user' },
  'sasl.mechanism, sasl.mechanisms': { option: '--sasl-mechanism' },
  'sasl.password, pass, sasl.jaas.config': {
    otherwise: 'others can see arguments; use --user with --password-file or VLTAVA_PASSWORD',
  },
  'ssl.ca.location, tls.ca': { option: '--ca' },
  'ssl.certificate.location, tls.cert': { option: '--tls-cert' },
  'ssl.key.location, tls.key': { option: '--tls-key' },
  'security.protocol': { otherwise: `${USE_TLS}; to authenticate, use --user with --password-file` },
  'tls.enabled': { otherwise: USE_TLS },
}

/** Our connection option, such as `--bootstrap`, that a client property sets. */
export function connectionOptionOf(property: string): string | null {
  const rule = Object.entries(CONNECTION_PROPERTIES).find(([names]) =>
    names.split(', ').includes(property),
  )?.[1]
  return rule !== undefined && 'option' in rule ? rule.option : null
}

/** Parses `name=value` pairs. If a name is repeated, its last value applies, as in the other tools. */
export function parseProperties(pairs: readonly string[]): ReadonlyMap<string, string> {
  return new Map(pairs.map((pair) => [pair.split('=', 1)[0]!, pair.replace(/^[^=]*=?/, '')]))
}

/** Translates the client properties of `-X name=value`. No message quotes a value, because it may be a secret. */
export function clientProperties(more: PropertyRules = {}): Translate {
  const rules = Object.entries({ ...CONNECTION_PROPERTIES, ...more })
  const translate = ([name, value]: readonly [string, string]): OwnOptions => {
    const rule = rules.find(([names]) => names.split(', ').includes(name))?.[1] ?? {
      otherwise: 'there is no option for it; --help lists the options',
    }
    if ('option' in rule) return { [rule.option]: value }
    if (rule.values !== undefined && Object.hasOwn(rule.values, value)) return rule.values[value]!
    throw new UsageError(`the property ${JSON.stringify(name)}: ${rule.otherwise}`)
  }
  return (pairs) => Object.assign({}, ...[...parseProperties(pairs)].map(translate))
}

export const PROPERTY_FLAGS = '-X, --config-opt <name=value>'

export const CONNECTION_SPELLINGS: Spellings = {
  refused: {
    '-F, --command-config, --consumer.config, --producer.config':
      'there is no properties file; save the connection with "vltava profile add", and use --profile <name>',
    '--zookeeper': 'there is no ZooKeeper; name a broker with --bootstrap',
    '-v, --verbose': 'there is no such option',
  },
}

/** For the subcommands of `topic` and `group`. */
export const ADMIN_SPELLINGS: Spellings = {
  ...CONNECTION_SPELLINGS,
  translated: { [PROPERTY_FLAGS]: clientProperties() },
}

/** For the subcommands of `topic` and `group` that have --json. */
export const OUTPUT_SPELLINGS: Spellings = {
  aliases: { '-J': '--json' },
  translated: {
    '--format <name>': (names) => {
      const name = names.at(-1)!.toLowerCase()
      if (name === 'json') return { '--json': true }
      if (name === 'text' || name === 'wide') return {}
      throw new UsageError('--format: the output is text, or JSON with --json')
    },
  },
}

export const NO_PATTERNS = 'there is no option for regular expressions; give each name as an argument'
