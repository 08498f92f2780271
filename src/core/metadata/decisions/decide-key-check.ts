// Gives an existing topic the key index (ADR 102). The index looks for a key only in the partition where the key belongs, so one record in
// another partition would go unnoticed. `key.index=true` is therefore stored only after the leaders have checked all partitions.
//
// The check has two phases. While `scanning`, the leaders only read their logs. While `enforcing`, they refuse misplaced keys, and read
// what has arrived meanwhile. A phase ends when every leader has reported success. One misplaced record ends the check as `refused`.
import type { LeaderEpoch, PartitionIndex, TopicId } from '../../../model/ids.ts'
import { isKeyCheckRunning, type KeyCheck } from '../../../model/key-check.ts'
import { hasKeyIndex, KEY_INDEX } from '../../../model/keys.ts'
import type { TopicImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type ConfigMap, toConfigList } from '../settings/topic-configs.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

interface KeyIndexChange {
  /** The topic's own configs to store now. They lack `key.index` while the check runs. */
  readonly overrides: ConfigMap
  /** The topic's own configs once the check has passed. The rules about valid combinations of configs apply to these already. */
  readonly eventualOverrides: ConfigMap
  readonly records: readonly MetadataRecord[]
}

export interface KeyCheckReport extends Omit<KeyCheck, 'partitionsLeft'> {
  readonly topicId: TopicId
  readonly passed: readonly { readonly partition: PartitionIndex; readonly leaderEpoch: LeaderEpoch }[]
}

/**
 * Turns a request for `key.index=true` into a check. Any other value cancels the check, or dismisses its refusal. `requested` is the
 * topic's own configs after the change, and `namesKeyIndex` says whether the request mentions `key.index` at all.
 */
export function deferKeyIndex(
  context: DecisionContext,
  topic: TopicImage,
  { requested, namesKeyIndex }: { readonly requested: ConfigMap; readonly namesKeyIndex: boolean },
): KeyIndexChange {
  const unchanged = { overrides: requested, eventualOverrides: requested, records: [] }
  const isRunning = isKeyCheckRunning(topic.keyCheck)
  if (hasKeyIndex(topic.overrides)) return unchanged
  if (!namesKeyIndex)
    return isRunning ? { ...unchanged, eventualOverrides: withKeyIndex(requested) } : unchanged
  if (!hasKeyIndex(requested))
    return { ...unchanged, records: topic.keyCheck ? [checkRecord(topic, null)] : [] }
  return {
    overrides: new Map([...requested].filter(([name]) => name !== KEY_INDEX)),
    eventualOverrides: requested,
    records: isRunning ? [] : [phaseRecord(topic, { checkId: context.nextOffset, phase: 'scanning' })],
  }
}

/**
 * Applies a leader's report: the partitions that have passed the current phase, or a misplaced record. An outdated report changes nothing.
 */
export function decideKeyCheckReport(
  context: DecisionContext,
  report: KeyCheckReport,
): Decision<MetadataChangeResponse> {
  return decisionOf(context, reportRecords(context, report))
}

function reportRecords(
  context: DecisionContext,
  { topicId, checkId, phase, passed, misplaced }: KeyCheckReport,
): MetadataRecord[] {
  const topic = context.image.topics.get(topicId)
  if (topic?.keyCheck?.checkId !== checkId || topic.keyCheck.phase !== phase) return []
  if (misplaced !== null)
    return [checkRecord(topic, { checkId, phase: 'refused', partitionsLeft: [], misplaced })]
  // Only the reports of current leaders count, because the successor of a deposed leader may have other records.
  const current = passed.filter(
    ({ partition, leaderEpoch }) => topic.partitions[partition]?.leaderEpoch === leaderEpoch,
  )
  const finished = new Set(current.map(({ partition }) => partition))
  const partitionsLeft = topic.keyCheck.partitionsLeft.filter((partition) => !finished.has(partition))
  if (partitionsLeft.length === topic.keyCheck.partitionsLeft.length) return []
  if (partitionsLeft.length > 0) return [checkRecord(topic, { ...topic.keyCheck, partitionsLeft })]
  if (phase === 'scanning') return [phaseRecord(topic, { checkId, phase: 'enforcing' })]
  const cause = causeOf(context, 'configs-changed', `the keys passed the check for ${KEY_INDEX}`)
  return [
    checkRecord(topic, null),
    { type: 'topic-configs-changed', topicId, configs: toConfigList(withKeyIndex(topic.overrides)), cause },
  ]
}

function phaseRecord(topic: TopicImage, start: Pick<KeyCheck, 'checkId' | 'phase'>): MetadataRecord {
  return checkRecord(topic, { ...start, partitionsLeft: [...topic.partitions.keys()], misplaced: null })
}

function checkRecord({ topicId }: TopicImage, keyCheck: KeyCheck | null): MetadataRecord {
  return { type: 'key-check-changed', topicId, keyCheck }
}

function withKeyIndex(overrides: ConfigMap): ConfigMap {
  return new Map(overrides).set(KEY_INDEX, 'true')
}
