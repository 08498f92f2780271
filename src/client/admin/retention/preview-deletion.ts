// Tells which stored records a change of configs would delete, so that the console and the CLI can ask before they make it.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import { plural } from '../../../base/number-text.ts'
import { isTopicDefault } from '../../../core/metadata/settings/topic-defaults.ts'
import { toVltavaError } from '../../../model/errors.ts'
import type { Admin } from '../admin.ts'
import { affectsStoredRecords, configLosses } from './config-losses.ts'
import { type ChangedTopic, type ConfigChange, withDefaultsChange, withTopicChange } from './configs-after.ts'
import { countLostRecords } from './count-losses.ts'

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
    const count = await countLostRecords(admin, { ...one, nowMs }).catch(() => null)
    if (count !== null) counts.set(one.topic, count)
  })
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
