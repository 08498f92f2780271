// Warns if `createTopic` with `ifNotExists` finds a topic that differs from its options. The call leaves that topic as it is. Without a
// warning, someone who adds partitions or a longer retention to the call would learn only from idle workers or lost records that it had no
// effect.

import { toVltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { withPlainNumbers } from '../common/config-units.ts'
import { showValue } from '../common/options.ts'
import { startCall } from './admin-call.ts'
import type { CreateTopicOptions } from './admin-options.ts'
import { fetchConfigs } from './config-calls.ts'

const TOPIC_DIFFERS_EVENT = 'topic-differs'
const RETENTION_DIFFERS_EVENT = 'topic-retention-differs'
const NOT_COMPARED_EVENT = 'topic-configs-not-compared'
export const DIFFERENCE_EVENTS: readonly string[] = [
  TOPIC_DIFFERS_EVENT,
  RETENTION_DIFFERS_EVENT,
  NOT_COMPARED_EVENT,
]

/** The topic exists by now, so a slow check must not hold up the application. */
const CHECK_TIMEOUT_MS = 2_000
const REMEDY = 'To change the topic, use "vltava topic alter".'

type Configs = Readonly<Record<string, string | null | undefined>>
export type PartitionReplicas = readonly Readonly<Record<'replicas' | 'observers', readonly unknown[]>>[]

/** Compares only the options that the caller has passed, because a default expresses no wish. Never rejects. */
export async function warnOfDifferences(
  context: ClientContext,
  wanted: CreateTopicOptions,
  partitions: PartitionReplicas,
): Promise<void> {
  const { name, signal } = wanted
  const configs = withPlainNumbers(wanted.configs ?? {})
  const describe = async (): Promise<Configs> => {
    const call = startCall(context, { timeoutMs: CHECK_TIMEOUT_MS, signal }, 'createTopic')
    const described = await fetchConfigs(call, { resource: 'topic', name })
    return Object.fromEntries(described.map((config) => [config.name, config.value]))
  }
  // The usual ACLs of a producer do not allow describing configs, so a failure is no warning.
  const onFailure = (thrown: unknown): null => {
    const detail = `The configs of topic ${name} could not be compared, and may differ. ${toVltavaError(thrown).message}`
    context.environment.log.info(NOT_COMPARED_EVENT, { topic: name, detail })
    return null
  }
  const actual = Object.keys(configs).length === 0 ? null : await describe().catch(onFailure)
  const differences = [
    ...layoutDifferences(wanted, partitions),
    ...(actual === null ? [] : configDifferences(configs, actual)),
  ]
  if (differences.length === 0) return
  const detail = `Topic ${name} exists already and stays as it is, although it has ${differences.join('; ')}.`
  const retentionMs = maxAgeMs(actual ?? {})
  const asksForRetention = 'retention.ms' in configs || configs['cleanup.policy'] === 'compact'
  if (asksForRetention && retentionMs < maxAgeMs(configs))
    context.environment.log.warn(RETENTION_DIFFERS_EVENT, {
      topic: name,
      retentionMs,
      detail: `${detail} It deletes records sooner than you asked for. ${REMEDY}`,
    })
  else context.warnings.warn(TOPIC_DIFFERS_EVENT, name, `${detail} ${REMEDY}`)
}

function layoutDifferences(wanted: CreateTopicOptions, partitions: PartitionReplicas): readonly string[] {
  const counts = [
    ['a partition count', wanted.partitions, [partitions.length]],
    [
      'a replication factor',
      wanted.replicationFactor,
      partitions.map(({ replicas, observers }) => replicas.length - observers.length),
    ],
    ['an observer count', wanted.observers, partitions.map(({ observers }) => observers.length)],
  ] as const
  // A partition has additional replicas while it is being reassigned, so one partition with the wanted count suffices.
  return counts.flatMap(([what, count, actual]) =>
    count === undefined || count === null || actual.includes(count)
      ? []
      : [`${what} of ${Math.min(...actual)} instead of ${count}`],
  )
}

function configDifferences(wanted: Configs, actual: Configs): readonly string[] {
  return Object.entries(wanted).flatMap(([name, value]) => {
    if (!Object.hasOwn(actual, name)) return `no config ${showValue(name)}`
    return normalize(value) === normalize(actual[name])
      ? []
      : `${name} ${showValue(actual[name])} instead of ${showValue(value)}`
  })
}

/** Makes the spellings of one value equal, such as "delete, compact" and "compact,delete", or "0.50" and "0.5". */
function normalize(value: Configs[string]): string {
  const items = (value ?? '').split(',')
  const plain = items.map((item) => item.trim().toLowerCase())
  return plain
    .map((item) => (/^-?[\d.]+$/.test(item) ? String(Number(item)) : item))
    .sort()
    .join()
}

function maxAgeMs(configs: Configs): number {
  const retentionMs = Number(configs['retention.ms'])
  return configs['cleanup.policy'] !== 'compact' && retentionMs >= 0 ? retentionMs : Number.POSITIVE_INFINITY
}
