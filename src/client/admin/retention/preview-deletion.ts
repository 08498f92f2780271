// Tells which stored records a change of configs would delete, so that the console and the CLI can ask before they make it.
//
// `configLosses` compares a topic's effective configs before and after the change. Each `ConfigLoss` is one way in which records are lost:
// by a tighter `retentionMs` or `retentionBytes`, or by `deletes`. That is `any` if any record can be deleted, and `remote` for those that
// are only in the object store. A loss with none of these affects no stored record at once.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { plural } from '../../../base/display.ts'
import { isTopicDefault } from '../../../core/metadata/settings/topic-defaults.ts'
import { toVltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import type { PartitionOffsets } from '../../cluster/partition-offsets.ts'
import type { Admin } from '../admin.ts'
import {
  affectsStoredRecords,
  type ChangedTopic,
  type ConfigChange,
  type ConfigLoss,
  configLosses,
  withDefaultsChange,
  withTopicChange,
} from './config-changes.ts'

/** Counting takes several requests for each topic. A change of more topics than this is reported as not counted in full. */
const COUNTED_TOPICS_MAX = 100
const COUNT_CONCURRENCY = 16
const NAMED_TOPICS_MAX = 3

export interface DeletionPreview {
  /** How many records of which topics, as a sentence without its full stop. */
  readonly summary: string
  /** Which records, in one sentence for each cause. */
  readonly warnings: readonly string[]
}

/**
 * Returns null only if the change is known to delete no stored record. It changes nothing.
 * @param target.topic null for the settings of all brokers, which include the topic defaults
 * @throws VltavaError if the cluster would refuse the change
 */
export async function previewDeletion(
  admin: Admin,
  { topic, nowMs }: { readonly topic: string | null; readonly nowMs: number },
  { set = {}, delete: deleted = [] }: ConfigChange,
): Promise<DeletionPreview | null> {
  const change = { set, delete: deleted }
  if (topic === null && ![...Object.keys(set), ...deleted].some(isTopicDefault)) return null
  if (topic === null) await admin.brokers.alterConfigs({ broker: null, ...change, validateOnly: true })
  else await admin.alterConfigs({ topic, ...change, validateOnly: true })
  try {
    if (topic !== null)
      return await countDeletion(admin, [await withTopicChange(admin, topic, change)], nowMs)
    // `unseen` has the configs of a topic without overrides. It stands for the topics that the caller may not list.
    const { topics, unseen } = await withDefaultsChange(admin, change)
    const preview = await countDeletion(admin, topics, nowMs)
    const hiddenLosses = configLosses(unseen.before, unseen.after).filter(affectsStoredRecords)
    if (hiddenLosses.length === 0 || !(await admin.permissions()).partlyHidden?.includes('topic'))
      return preview
    return {
      summary: `${preview === null ? 'This change can delete' : `${preview.summary}, and`} records of topics that ACLs hide from you`,
      warnings: preview?.warnings ?? hiddenLosses.map(({ warning }) => warning),
    }
  } catch (error) {
    if (!toVltavaError(error).code.endsWith('_AUTHORIZATION_FAILED')) throw error
    return {
      summary: 'This change may delete records, and your ACLs do not let you check that',
      warnings: [],
    }
  }
}

async function countDeletion(
  admin: Admin,
  topics: readonly ChangedTopic[],
  nowMs: number,
): Promise<DeletionPreview | null> {
  const affected = topics
    .map(({ topic, before, after }) => ({
      topic,
      losses: configLosses(before, after).filter(affectsStoredRecords),
    }))
    .filter(({ losses }) => losses.length > 0)
  const counts = new Map<string, number>()
  await forEachConcurrently(affected.slice(0, COUNTED_TOPICS_MAX), COUNT_CONCURRENCY, async (one) => {
    // A topic that cannot be counted is reported as such, so that an offline partition does not prevent the change.
    const count = await countLostRecords(admin, one.topic, one.losses, nowMs).catch(() => null)
    if (count !== null) counts.set(one.topic, count)
  })
  // A topic without a count may lose records, so only a count of 0 leaves it out.
  const losing = affected.filter(({ topic }) => counts.get(topic) !== 0)
  if (losing.length === 0) return null
  const counted = losing.filter(({ topic }) => counts.has(topic))
  const uncounted = losing.filter(({ topic }) => !counts.has(topic))
  const total = [...counts.values()].reduce((sum, count) => sum + count, 0)
  const isEstimate = counted.some(({ losses }) =>
    losses.some(({ retentionBytes = null }) => retentionBytes !== null),
  )
  const parts = [
    counted.length > 0 &&
      `${isEstimate ? 'about' : 'up to'} ${plural(total, 'record')} of ${topicsText(counted)}`,
    uncounted.length > 0 && `an unknown number of records of ${topicsText(uncounted)}`,
  ]
  return {
    summary: `This change deletes ${parts.filter(Boolean).join(', and ')}`,
    warnings: [...new Set(losing.flatMap(({ losses }) => losses.map(({ warning }) => warning)))],
  }
}

function topicsText(topics: readonly { readonly topic: string }[]): string {
  const names = topics.map(({ topic }) => topic).toSorted()
  if (names.length === 1) return `topic ${names[0]}`
  const more = names.length > NAMED_TOPICS_MAX ? ', …' : ''
  return `${plural(names.length, 'topic')} (${names.slice(0, NAMED_TOPICS_MAX).join(', ')}${more})`
}

/** Records that expire this soon count too. It is the default of log.retention.check.interval.ms, and also covers a skewed clock. */
const NEXT_CHECK_MS = 5 * 60_000
/** A user waits for the count, and a partition without a leader must not hold up the question for long. */
const TIMEOUT = { timeoutMs: 5_000 } as const

type Logs = ReadonlyMap<PartitionIndex, PartitionOffsets>
/** The offset before which a partition loses its records. */
type LossEnd = (partition: PartitionIndex, log: PartitionOffsets) => Offset

/**
 * Counts the stored records that a change of a topic's configs can delete, from offsets and sizes. It reads no records.
 *
 * The count is of offsets, so it includes transaction markers and the gaps of compaction. For a size limit it assumes records of equal size.
 * Rejects if a partition cannot be measured, because a partial count could pass for "none".
 */
export async function countLostRecords(
  admin: Admin,
  topic: string,
  losses: readonly ConfigLoss[],
  nowMs: number,
): Promise<number> {
  const logs = await admin.listOffsets({ topic, isolation: 'read_uncommitted', ...TIMEOUT })
  const ends: LossEnd[] = []
  for (const { retentionMs = null, retentionBytes = null, deletes } of losses) {
    if (deletes === 'any') ends.push((_, log) => log.highWatermark)
    if (deletes === 'remote') ends.push(await remoteOnlyEnd(admin, topic))
    if (retentionMs !== null) ends.push(await expiredEnd(admin, topic, retentionMs, nowMs))
    if (retentionBytes !== null) ends.push(await excessEnd(admin, topic, retentionBytes))
  }
  let count = 0
  for (const [partition, log] of logs) {
    const end = Math.min(log.highWatermark, Math.max(...ends.map((endOf) => endOf(partition, log))))
    count += Math.max(0, end - log.logStartOffset)
  }
  return count
}

async function expiredEnd(admin: Admin, topic: string, retentionMs: number, nowMs: number): Promise<LossEnd> {
  const firstAt = (timestampMs: number): Promise<Logs> =>
    admin.listOffsets({ topic, at: { timestampMs }, isolation: 'read_uncommitted', ...TIMEOUT })
  const checkMs = Math.floor(nowMs) + NEXT_CHECK_MS
  const [kept, future] = await Promise.all([firstAt(Math.max(0, checkMs - retentionMs)), firstAt(checkMs)])
  return (partition, log) => {
    const firstKept = kept.get(partition)?.offset ?? null
    // A record with a timestamp in the future ages from its arrival, which clients cannot see. So it shields no record after it.
    return firstKept === null || firstKept === future.get(partition)?.offset ? log.highWatermark : firstKept
  }
}

async function excessEnd(admin: Admin, topic: string, retentionBytes: number): Promise<LossEnd> {
  // A survey asks every broker, here for the sizes of its logs. A broker that has not responded has no `answer`.
  const rows = (await admin.surveys.logs(topic)).flatMap(({ answer }) => answer?.logs ?? [])
  // Segments that are both on disk and in the object store count twice, which errs towards a larger loss.
  const sizes = new Map(rows.map(({ partition, bytes, remoteBytes = 0 }) => [partition, bytes + remoteBytes]))
  return (partition, { logStartOffset, highWatermark }) => {
    const bytes = sizes.get(partition)
    if (bytes === undefined) throw new Error(`The size of ${topic}/${partition} is unknown.`)
    const share = bytes <= retentionBytes ? 0 : 1 - retentionBytes / bytes
    return logStartOffset + Math.ceil(share * (highWatermark - logStartOffset))
  }
}

async function remoteOnlyEnd(admin: Admin, topic: string): Promise<LossEnd> {
  const { partitions } = await admin.describeTopic(topic, TIMEOUT)
  return (partition, log) => partitions[partition]?.tiers?.localLogStartOffset ?? log.highWatermark
}
