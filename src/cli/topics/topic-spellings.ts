// Lets `vltava topic` accept the command lines of kcat, rpk and kafka-topics. A spelling is such a tool's name for an option or a
// subcommand. Each is an alias of one of Vltava's options, translated into them, ignored because it changes nothing, or refused with
// advice.
import type { OptionValues } from 'commander'
import { NO_PATTERNS, OUTPUT_SPELLINGS, type Spellings, type Translate } from '../terminal/spellings.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseQuantity } from '../terminal/text-options.ts'

const ADD_PARTITIONS = 'use "vltava topic alter <topic> --partitions <count>" with the new total'
const USE_CONFIG_DESCRIBE = 'use "vltava config describe --topic <topic>"'

export const TOPIC_SPELLINGS: Spellings = {
  refused: {
    '--create': 'use "vltava topic create"',
    '--alter': 'use "vltava topic alter"',
    '--list': 'use "vltava topic list"',
    '--describe': 'use "vltava topic describe"',
    '--delete': 'use "vltava topic delete"',
    'add-partitions': ADD_PARTITIONS,
  },
}

function hasConfig(options: OptionValues, name: string): boolean {
  return (options['config'] as readonly string[]).some((given) => given.startsWith(`${name}=`))
}

function config(flag: string, pair: string, options: OptionValues): { readonly '--config': string } {
  const name = pair.split('=', 1)[0]!
  if (hasConfig(options, name)) throw new UsageError(`${flag} and --config both set ${name}; use one of them`)
  return { '--config': pair }
}

/** --retention and --compact, which mirror the options `retention` and `compact` of the client's `topic.create`. */
const RETENTION_SPELLINGS: Readonly<Record<string, Translate>> = {
  '--retention <time>': (times, options) => {
    if (new Set(times).size > 1)
      throw new UsageError('--retention is given twice; the command takes only one')
    // A plain number could mean days as well as milliseconds, and a wrong guess would delete records.
    if (/^[\d\s,._-]*$/.test(times[0]!))
      throw new UsageError('--retention: must be a time with a unit, such as 7d, or "forever"')
    const spec = { option: '--retention', unit: 'ms', min: 1, max: Number.MAX_SAFE_INTEGER } as const
    const ms = times[0] === 'forever' ? -1 : parseQuantity(times[0]!, spec)
    const { '--config': pair } = config('--retention', `retention.ms=${ms}`, options)
    // The cluster's default size limit would delete what the user asks to keep.
    const liftsSize = ms === -1 && options['compact'] !== true && !hasConfig(options, 'retention.bytes')
    return { '--config': liftsSize ? [pair, 'retention.bytes=-1'] : pair }
  },
  '--compact': (_, options) => {
    if (options['queue'] === true)
      throw new UsageError('--compact does not work with --queue, because compaction deletes unfinished jobs')
    const deletes = (options['retention']?.[0] ?? 'forever') !== 'forever'
    return config('--compact', `cleanup.policy=${deletes ? 'compact,delete' : 'compact'}`, options)
  },
}

export const SUBCOMMAND_SPELLINGS: Readonly<Record<string, readonly Spellings[]>> = {
  create: [
    OUTPUT_SPELLINGS,
    {
      aliases: { '-t': '--topic', '--replicas': '--replication-factor', '--topic-config': '--config' },
      translated: RETENTION_SPELLINGS,
      refused: {
        '-d, --dry, --dry-run':
          'there is no such option; "vltava apply" can show changes without making them',
        '--replica-assignment': 'create the topic, and then use "vltava partition reassign"',
      },
    },
  ],
  alter: [
    {
      aliases: {
        '-t': '--topic',
        '-s, --set': '--config',
        '--add-config': '--config',
        '-d, --delete': '--delete-config',
      },
      translated: { '--no-confirm': { '--yes': true } },
      refused: {
        '-n, --num': ADD_PARTITIONS,
        '--dry, --dry-run': 'use "vltava config alter --topic <topic> --validate-only"',
        '--append, --subtract': 'give the whole list, as in --config cleanup.policy=compact,delete',
        '--retention': 'use --config retention.ms=<time>',
        '--compact': 'use --config cleanup.policy=compact',
      },
    },
  ],
  list: [
    OUTPUT_SPELLINGS,
    {
      aliases: { '-i': '--internal' },
      ignored: ['-L', '--exclude-internal'],
      refused: {
        '-t, --topic, -d, --detailed': 'use "vltava topic describe <topic>"',
        '-r, --regex': 'there is no option for regular expressions; filter the names with grep',
      },
    },
  ],
  describe: [
    OUTPUT_SPELLINGS,
    {
      aliases: { '-t': '--topic' },
      ignored: ['-L', '-p, --print-partitions', '-s, --print-summary'],
      refused: {
        '-c, --print-configs, -a, --print-all, --topics-with-overrides': USE_CONFIG_DESCRIBE,
        '--under-replicated-partitions, --unavailable-partitions, --under-min-isr-partitions':
          'use "vltava cluster health"',
        '-r, --regex': NO_PATTERNS,
      },
    },
  ],
  delete: [{ aliases: { '-t': '--topic' }, refused: { '-r, --regex': NO_PATTERNS } }],
}
