// Lets `vltava consume` and `vltava produce` accept the command lines of kcat, rpk and Kafka's console tools. A spelling is such a tool's
// name for an option. Each is an alias of one of Vltava's options, translated into them, ignored because it changes nothing, or refused
// with advice.
import {
  clientProperties,
  NO_PATTERNS,
  PROPERTY_FLAGS,
  parseProperties,
  type Spellings,
  type Translate,
} from '../terminal/spellings.ts'
import { UsageError } from '../terminal/terminal.ts'

const CONSUMER_PROPERTIES = clientProperties({
  'isolation.level': { option: '--isolation' },
  'auto.offset.reset': {
    values: { earliest: {}, beginning: {}, smallest: {} },
    otherwise: 'use --from end, which with --group applies only where there is no committed offset',
  },
  'group.id': { otherwise: 'use --group <name>, which commits the offsets of the printed records' },
  'enable.auto.commit': { otherwise: '--group always commits; leave out --group to read without committing' },
})

const PRODUCER_PROPERTIES = clientProperties({
  'acks, request.required.acks': { option: '--acks' },
  'compression.codec, compression.type': { option: '--compression' },
  'message.timeout.ms, delivery.timeout.ms': { option: '--delivery-timeout' },
  'enable.idempotence': {
    values: { true: { '--acks': 'all' } },
    otherwise: 'there is no option for it; the producer is idempotent unless --acks is 0 or 1',
  },
  partitioner: {
    values: { murmur2_random: {} },
    otherwise: 'keys are always hashed with murmur2; --partition chooses a partition',
  },
  'transactional.id': { otherwise: 'there is no option for transactions; they need the client library' },
})

/**
 * Translates the --property options of Kafka's console tools into --key-separator. There, `key.separator` applies only if the property that
 * `keySwitch` names is true, and its default is a tab. Any other property is refused with the advice `otherwise`.
 */
function keyProperties(keySwitch: string, otherwise: string): Translate {
  return (pairs) => {
    const properties = parseProperties(pairs)
    const other = [...properties.keys()].find((name) => name !== keySwitch && name !== 'key.separator')
    if (other !== undefined) throw new UsageError(`the property ${JSON.stringify(other)}: ${otherwise}`)
    if (properties.get(keySwitch)?.trim().toLowerCase() !== 'true') return {}
    // Kafka's tools take a backslash literally, so it must be escaped for --key-separator.
    return { '--key-separator': (properties.get('key.separator') ?? '\t').replaceAll('\\', '\\\\') }
  }
}

const USE_FORMAT = "use --format, such as --format '%T %p %o %h %k %s\\n', or --json"
const NO_SCHEMAS =
  'there is no option for schemas or deserializers; the command passes on the bytes unchanged'

export const RECORD_SPELLINGS: Spellings = {
  argument: '-t, --topic <name>',
  aliases: { '-D': '--delimiter', '--broker-list': '--bootstrap' },
  ignored: ['-q', '-u'],
  refused: {
    '-L': 'use "vltava topic list" or "vltava topic describe <topic>"',
    '-Q': `use "vltava consume <topic> --partition <index> --from @<time> -c 1 -e --format '%o\\n'"`,
    '-d, -m, -E': 'there is no such option',
  },
}

export const CONSUME_SPELLINGS: Spellings = {
  aliases: {
    '--offset': '--from',
    '-g': '--group',
    '--max-messages': '--max-records',
    '--isolation-level': '--isolation',
    '--partitions': '--partition',
    '-J': '--json',
  },
  ignored: ['-C'],
  translated: {
    [PROPERTY_FLAGS]: CONSUMER_PROPERTIES,
    '--consumer-property, --command-property <name=value>': CONSUMER_PROPERTIES,
    '--property, --formatter-property <name=value>': keyProperties('print.key', USE_FORMAT),
    '--read-committed': { '--isolation': 'read_committed' },
    '--pretty-print <boolean>': (values, { format }) => {
      if (values.at(-1) === 'false') return format === undefined ? { '--json': true } : {}
      throw new UsageError(
        '--pretty-print: --json prints each record on one line; pipe it into jq to indent it',
      )
    },
  },
  refused: {
    '-P': 'use "vltava produce"',
    '-O, --meta-only, --formatter': USE_FORMAT,
    '-s, --use-schema-registry, --key-deserializer, --value-deserializer': NO_SCHEMAS,
    '-r': 'there is no option for regular expressions (rpk) or for a schema registry (kcat)',
    '--regex, --include, --whitelist': NO_PATTERNS,
    '--timeout-ms': 'use --exit-at-end to stop after the last record',
    '--rack': 'use --read-from any, or --read-from <broker id>',
    '--balancer, --fetch-max-bytes, --fetch-max-wait, --print-control-records': 'there is no such option',
  },
}

export const INPUT_FORMAT_ADVICE = `there are no input formats; for '%k %v\\n' use --key-separator ' ', for JSON records --input json, and for CSV or other JSON --key-field`

export const PRODUCE_SPELLINGS: Spellings = {
  aliases: {
    '--tombstone': '--null',
    '--compression-codec': '--compression',
    '--request-required-acks': '--acks',
  },
  ignored: ['-P'],
  translated: {
    [PROPERTY_FLAGS]: PRODUCER_PROPERTIES,
    '--producer-property, --command-property <name=value>': PRODUCER_PROPERTIES,
    '--property, --reader-property <name=value>': keyProperties(
      'parse.key',
      'use --key-separator, --header, --null or --input json',
    ),
    // In kcat, -l takes no value and the file is an argument, so another option may stand between them.
    '-l <file>': ([file, ...others]) => {
      if (file!.startsWith('-') || others.length > 0) throw new UsageError('-l: use --file <file>')
      return { '--file': file!, '--input': 'bytes' }
    },
  },
  refused: {
    '-C, -G': 'use "vltava consume"',
    '--format': INPUT_FORMAT_ADVICE,
    '-J': 'use --input json to read JSON records, or --json to print the summary as JSON',
    '-o, --output-format': 'the command prints only a summary; --json prints it as JSON',
    '-c': 'use --lines, as in --lines 1-10',
    '-T': 'there is no such option; copy the input with "tee"',
    '--allow-auto-topic-creation':
      'create the topic first, with "vltava topic create <topic> --if-not-exists"',
    '--schema-id, --schema-key-id, --schema-type, --schema-key-type': NO_SCHEMAS,
    '--sync, --batch-size, --timeout, --max-message-bytes': 'there is no such option',
  },
}
