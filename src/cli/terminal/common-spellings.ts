// Lets commands accept the options of kcat, rpk and Kafka's tools. A spelling is such a tool's name for an option; it is translated into
// Vltava's own options, or refused with advice. This file has the spellings that `produce`, `consume`, `topic` and `group` share, above all
// the client properties of `-X name=value`.
import type { OwnOptions, Spellings, Translate } from './option-alias.ts'
import { UsageError } from './terminal.ts'

/**
 * How to handle a `name=value` property. Either `option` takes its value, or `values` translates single values, and any other value is
 * refused with the advice `otherwise`.
 */
export type PropertyRule =
  | { readonly option: string }
  | { readonly values?: Readonly<Record<string, OwnOptions>>; readonly otherwise: string }

/** A key may list several names, separated by commas. */
export type PropertyRules = Readonly<Record<string, PropertyRule>>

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

/** Translates client properties. No message quotes a value, because it may be a secret. */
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
