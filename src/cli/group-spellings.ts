// Lets `vltava group` accept the command lines of rpk and kafka-consumer-groups. A spelling is such a tool's name for an option or a
// subcommand. Each is translated into Vltava's own options, ignored because it changes nothing, or refused with advice.
import type { OptionValues } from 'commander'
import type { GroupAdmin } from '../client/admin/group-admin.ts'
import type { PositionReset, ResetGroupOptions } from '../client/admin/group-reset.ts'
import { NO_PATTERNS, type OwnOptions, type Spellings, type Translate } from './terminal/spellings.ts'
import { UsageError } from './terminal/terminal.ts'

const GROUP_ARGUMENT = '-g, --group <name>'
const ONE_GROUP = 'the command takes one group; "vltava group list" prints their names'
const NO_OFFSET_DELETION = `there is no command for single offsets; "vltava group delete" deletes all of a group's`

export const GROUP_SPELLINGS: Spellings = {
  refused: {
    '--list': 'use "vltava group list"',
    '--describe': 'use "vltava group describe"',
    '--reset-offsets': 'use "vltava group reset"',
    '--delete': 'use "vltava group delete"',
    '--delete-offsets, offset-delete': NO_OFFSET_DELETION,
  },
}

/**
 * Translates one of the options with which kafka-consumer-groups names the target of a reset, such as --to-earliest. That tool only
 * previews a reset unless it gets --execute, so the translation adds --dry-run in that case.
 */
function kafkaTarget(flag: string, translate: (value: string) => OwnOptions | null, usage = ''): Translate {
  return (values, options) => {
    const own = values.length > 1 ? null : translate(values[0] ?? '')
    if (own === null) throw new UsageError(`${flag}: give it once, with ${usage}`)
    return options['execute'] === true ? own : { ...own, '--dry-run': true }
  }
}

/** Whether a reset is a dry run only because one of Kafka's spellings came without --execute. */
export function lacksExecute(options: OptionValues): boolean {
  const targets = ['toEarliest', 'toLatest', 'toOffset', 'toDatetime', 'byDuration', 'shiftBy']
  return options['execute'] !== true && targets.some((name) => options[name] !== undefined)
}

/**
 * Resets to Kafka's --to-offset, which means the start of a log that begins after the offset. Kafka also moves an offset beyond the end to
 * the end. That stays refused, because a mistyped offset would skip records.
 */
export async function resetAsKafka(
  groups: GroupAdmin,
  reset: ResetGroupOptions & { readonly to: number },
): Promise<readonly PositionReset[]> {
  const starts = await groups.reset({ ...reset, to: 'beginning', dryRun: true })
  const resetSome = async (
    to: number | 'beginning',
    some: readonly PositionReset[],
  ): Promise<readonly PositionReset[]> =>
    some.length === 0
      ? []
      : await groups.reset({
          ...reset,
          to,
          topics: some.map(({ topic, partition }) => ({ topic, partition })),
        })
  // Only this reset can be refused, so it comes first.
  const toOffset = await resetSome(
    reset.to,
    starts.filter(({ position }) => position <= reset.to),
  )
  const toStart = await resetSome(
    'beginning',
    starts.filter(({ position }) => position > reset.to),
  )
  return [...toOffset, ...toStart].toSorted((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  )
}

/** Kafka reads a time without a zone as UTC. */
function fromDateTime(text: string): OwnOptions | null {
  const time = text.split('T')[1]
  return time === undefined ? null : { '--to': `@${text}${/[Z+-]/.test(time) ? '' : 'Z'}` }
}

function fromIsoDuration(text: string): OwnOptions | null {
  const isDuration = /^P(?=.)(?:\d+D)?(?:T(?=.)(?:\d+H)?(?:\d+M)?(?:[\d.]+S)?)?$/i.test(text)
  return isDuration ? { '--to': `@${text.toLowerCase().replaceAll(/[pt]/g, '')}` } : null
}

/** Turns Kafka's `orders:0,1` into `orders/0` and `orders/1`. */
export function withOwnPartitionNames(name: string): readonly string[] {
  const [, topic, partitions] = /^([^:]+):(\d+(?:,\d+)*)$/.exec(name) ?? []
  return partitions?.split(',').map((partition) => `${topic}/${partition}`) ?? [name]
}

/** Whether `rpk group seek` reads this --to as seconds, milliseconds or nanoseconds since 1970. */
export function isRpkTimestamp(to: string): boolean {
  return /^(?:\d{10}|\d{13}|\d{19})$/.test(to)
}

const RESET_SPELLINGS: Spellings = {
  argument: GROUP_ARGUMENT,
  ignored: ['--reset-offsets', '--allow-new-topics'],
  translated: {
    '--execute': (_, { dryRun }) => {
      if (dryRun === true) throw new UsageError('--execute and --dry-run exclude each other; use one of them')
      return {}
    },
    '--to-earliest': kafkaTarget('--to-earliest', () => ({ '--to': 'beginning' })),
    '--to-latest': kafkaTarget('--to-latest', () => ({ '--to': 'end' })),
    '--to-offset <offset>': kafkaTarget(
      '--to-offset',
      (text) => (/^\d+$/.test(text) ? { '--to': text } : null),
      'an offset, or use --to',
    ),
    '--to-datetime <time>': kafkaTarget(
      '--to-datetime',
      fromDateTime,
      'a time such as 2026-12-10T09:30:00.000, or use --to @<time>',
    ),
    '--by-duration <duration>': kafkaTarget(
      '--by-duration',
      fromIsoDuration,
      'a duration such as PT1H30M, or use --to @1h30m',
    ),
    '--shift-by <count>': kafkaTarget('--shift-by', (text) => ({ '--by': text }), 'a count, or use --by'),
    '--topics <topics>': (lists) => ({ '--topic': lists.flatMap((list) => list.split(',')) }),
    '--all-topics': (_, { topic }) => {
      if (topic !== undefined)
        throw new UsageError('--all-topics and --topic exclude each other; use one of them')
      return {}
    },
  },
  refused: {
    '--all-groups': ONE_GROUP,
    '--to-current, --to-group, --to-file, --from-file':
      'there is no such option; set each offset with --topic <topic>/<partition> --to <offset>',
    '--export': 'use --json, with --dry-run to change nothing',
  },
}

export const SUBCOMMAND_SPELLINGS: Readonly<Record<string, Spellings>> = {
  list: {
    refused: {
      '-s, --state, --states, --type': 'there is no filter; the list shows the state and kind of each group',
    },
  },
  describe: {
    argument: GROUP_ARGUMENT,
    ignored: ['--members', '--offsets', '--state', '-s, --print-summary', '-c, --print-commits'],
    refused: { '--all-groups': ONE_GROUP, '-r, --regex': NO_PATTERNS },
  },
  reset: RESET_SPELLINGS,
  delete: { argument: GROUP_ARGUMENT, refused: { '--all-groups': ONE_GROUP, '--topic': NO_OFFSET_DELETION } },
}
