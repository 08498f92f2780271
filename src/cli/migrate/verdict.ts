// Decides for `vltava migrate` whether clients can safely switch from the source cluster to the target. It looks at the comparison of each
// partition's records, and at snapshots of both clusters from before and after those comparisons. The switch is safe if the records are
// equal, nothing changed between the snapshots, and no group would skip a record. This file does no I/O.
//
// Unverified records are those that only the target has. A comparison's `doubt` says why the source cannot simply have deleted them.

import { plural } from '../../base/display.ts'
import type { TopicPartition } from '../../client/common/records.ts'
import { partitionName } from '../../model/ids.ts'
import type { CommittedOffset } from '../kafka-client/admin-calls.ts'
import type { Comparison } from './comparison.ts'
import { type Finding, Findings } from './findings.ts'
import { isSkippedByMirrorMaker } from './sides.ts'
import { type GroupState, partitionsOf, type Snapshot } from './snapshot.ts'
import { cleanupPolicies, formatConfigs, weakerRetention } from './topic-configs.ts'

export interface OffsetVerdict extends CommittedOffset {
  readonly group: string
  /** The committed offset on the target, if there is one. */
  readonly targetOffset: number | null
  /** The offset on the target at which the group would neither skip nor repeat; null if there is none, or it is unknown. */
  readonly exactOffset: number | null
  /** What the group would do from `targetOffset`. It is `missing` without a usable one, and `unknown` without an `exactOffset`. */
  readonly status: 'exact' | 'rereads' | 'skips' | 'missing' | 'unknown'
}

export interface Verdict {
  readonly partitions: readonly (TopicPartition & Comparison)[]
  readonly offsets: readonly OffsetVerdict[]
  /** Empty if it is safe to switch. */
  readonly problems: readonly Finding[]
  /** What only the target has, and does not prevent the switch. */
  readonly notes: readonly Finding[]
}

const PROBLEMS = {
  'topic-missing':
    'These topics are not on the target. Run "vltava migrate plan --apply" again, and restart MirrorMaker.',
  'partition-count': 'These topics have more partitions on the target, so keys would move.',
  'config-conflict':
    'The target would delete records that the source keeps. Set these configs on the target.',
  'records-differ': 'The records of these partitions differ.',
  'records-only-on-target':
    'The target has records that the source lacks, and that do not look like old ones that it has deleted. Copy these topics again, or inspect the records and accept them with --allow-unverified.',
  'offset-only-on-target':
    'These groups have committed offsets only on the target, and would skip the records before them. Delete the groups on the target, or leave them out with --exclude-groups.',
  'name-not-mirrored':
    'MirrorMaker does not copy topics with these names. Refill them, or leave them out with --exclude-topics.',
  'unread-records-lost':
    'The target has deleted records that these groups have not read. Let them read on, on the source.',
  'copy-behind':
    'The copy of these partitions is incomplete. Check that MirrorMaker runs, and look for errors in its log.',
  'not-compared': 'These partitions could not be compared.',
  'source-written': 'These partitions are still being written on the source. Stop their producers.',
  'open-transaction': 'These partitions have an open transaction on the source.',
  'open-transaction-on-target':
    'These partitions have an open transaction on the target, whose records cannot be compared.',
  'target-changed': 'These partitions changed on the target during the comparison.',
  'topics-changed': 'These topics were created, deleted or altered during the comparison.',
  'group-active': 'These groups are still consuming on the source. Stop their consumers.',
  'group-active-on-target':
    'These groups already have members on the target. Stop them, or leave them out with --exclude-groups.',
  'offset-missing':
    'These committed offsets are not on the target. Wait for MirrorMaker, or let "vltava migrate switch" commit them.',
  'offset-skips':
    'These groups would skip records on the target. "vltava migrate switch" corrects their offsets.',
} as const

const NOTES = {
  'records-unverified':
    'The source no longer has these records, so they could not be compared. Consumers that start from the beginning will read them.',
  'group-only-on-target':
    'Only the target has these groups. Consumers with these names continue at their offsets there.',
  'topic-only-on-target': 'Only the target has these topics. They were not compared.',
} as const

type AddNote = (code: keyof typeof NOTES, subject: string) => void
type Problem = keyof typeof PROBLEMS
type AddProblem = (code: Problem, subject: string) => void

/** The problems that waiting does not solve. */
const PERMANENT: readonly string[] = [
  'topic-missing',
  'partition-count',
  'config-conflict',
  'records-differ',
  'records-only-on-target',
  'offset-only-on-target',
  'name-not-mirrored',
] satisfies Problem[]

export function isPermanent({ code }: Finding): boolean {
  return PERMANENT.includes(code)
}

export function isSolvedBySwitch({ code }: Finding): boolean {
  return code === 'offset-missing' || code === 'offset-skips'
}

/**
 * Judges the topics, then each partition, and then the groups. A partition that is equal but has a doubt is reported as different. The
 * offsets of a group are judged only if it is idle on both clusters.
 * @param comparisons by `partitionName`; they cover the logs of `before`
 * @param allowsUnverified whether the user accepts all unverified records of a topic
 */
export function judge(
  before: Snapshot,
  comparisons: ReadonlyMap<string, Comparison>,
  after: Snapshot,
  allowsUnverified: (topic: string) => boolean = () => false,
): Verdict {
  const [findings, notes] = [new Findings(), new Findings()]
  const note: AddNote = (code, subject) => notes.add(code, NOTES[code], subject)
  const add: AddProblem = (code, subject) => findings.add(code, PROBLEMS[code], subject)
  judgeTopics(before, after, add)
  const partitions = partitionsOf(before.source.topics.values()).flatMap((partition) => {
    const name = partitionName(partition)
    const compared = comparisons.get(name)
    const comparison = compared && allowsUnverified(partition.topic) ? { ...compared, doubt: '' } : compared
    judgePartition(partition, comparison, { before, after }, add)
    if (comparison === undefined) return []
    if (comparison.status !== 'equal') return [{ ...partition, ...comparison }]
    if (comparison.doubt !== '')
      return [{ ...partition, ...comparison, status: 'different' as const, detail: comparison.doubt }]
    if (comparison.unverified > 0)
      note('records-unverified', `${name}: ${plural(comparison.unverified, 'record')}`)
    return [{ ...partition, ...comparison }]
  })
  judgeTargetGroups(before, after, add, note)
  for (const name of after.extraTopics) note('topic-only-on-target', name)
  const offsets = [...after.source.groups].flatMap(([group, state]) => {
    const earlier = before.source.groups.get(group)
    if (state.offsets.length === 0) return []
    const isConsuming = state.isActive || earlier?.isActive || offsetsKey(earlier) !== offsetsKey(state)
    if (isConsuming) add('group-active', group)
    else if (after.target.groups.get(group)?.isActive) add('group-active-on-target', group)
    else return judgeOffsets(group, after, comparisons, add)
    return []
  })
  const order = Object.keys(PROBLEMS)
  return {
    partitions,
    offsets,
    problems: findings.list.toSorted((a, b) => order.indexOf(a.code) - order.indexOf(b.code)),
    notes: notes.list,
  }
}

function judgeTopics(before: Snapshot, after: Snapshot, add: AddProblem): void {
  for (const name of new Set([...before.source.topics.keys(), ...after.source.topics.keys()])) {
    const [source, target] = [after.source.topics.get(name), after.target.topics.get(name)]
    if (source === undefined || topicKey(before, name) !== topicKey(after, name)) add('topics-changed', name)
    else if (target === undefined) {
      // MirrorMaker leaves this empty topic on its target, even with heartbeats turned off.
      const isLeftOver =
        name === 'heartbeats' &&
        source.leaders.length === 1 &&
        after.source.logs.get(`${name}/0`)?.highWatermark === 0
      if (!isLeftOver) add('topic-missing', name)
    } else {
      if (target.leaders.length > source.leaders.length) add('partition-count', name)
      const needed = formatConfigs(weakerRetention(source.configs, target.configs))
      if (needed !== '') add('config-conflict', `${name}: ${needed}`)
    }
  }
}

/** Changes if a topic is recreated, or altered so that a comparison of its records is void. */
export function topicKey(snapshot: Snapshot, name: string): string {
  const topics = [snapshot.source.topics.get(name), snapshot.target.topics.get(name)]
  const configs = ['cleanup.policy', 'retention.ms', 'retention.bytes', 'message.timestamp.type']
  return JSON.stringify(
    topics.map(
      (topic) =>
        topic && [topic.id, topic.leaders.length, configs.map((key) => topic.configs.get(key)?.value)],
    ),
  )
}

/** Adds at most two problems: the first sign that the partition is still in use, and the reason why its comparison does not pass. */
function judgePartition(
  partition: TopicPartition,
  comparison: Comparison | undefined,
  { before, after }: { readonly before: Snapshot; readonly after: Snapshot },
  add: AddProblem,
): void {
  const name = partitionName(partition)
  const [source, target] = [before.source.logs.get(name)!, before.target.logs.get(name)]
  const [sourceAfter, targetAfter] = [after.source.logs.get(name), after.target.logs.get(name)]
  const isWritten = source.highWatermark !== sourceAfter?.highWatermark
  const hasTargetChanged =
    target?.highWatermark !== targetAfter?.highWatermark || target?.startOffset !== targetAfter?.startOffset
  if (isWritten) add('source-written', name)
  else if (source.endOffset < source.highWatermark) add('open-transaction', name)
  else if (hasTargetChanged) add('target-changed', name)
  else if (target !== undefined && target.endOffset < target.highWatermark)
    add('open-transaction-on-target', name)
  if (comparison === undefined) {
    if (before.target.topics.has(partition.topic))
      add('copy-behind', `${name}: the target lacks the partition`)
    return
  }
  const subject = `${name}: ${comparison.detail}`
  // Compaction during the read can fake a difference, but only in a log that is being written.
  const isCompacted = cleanupPolicies(before.source.topics.get(partition.topic)!.configs).includes('compact')
  const isCertain = !(isCompacted && (isWritten || hasTargetChanged))
  // Reported while the copy is still behind, so that it is not found only after the producers have stopped.
  if (comparison.doubt !== '' && comparison.status !== 'different' && isCertain) {
    add('records-only-on-target', `${name}: ${comparison.doubt}`)
    return
  }
  if (comparison.status === 'equal') return
  if (comparison.status === 'unknown') add('not-compared', subject)
  else if (isSkippedByMirrorMaker(partition.topic)) add('name-not-mirrored', name)
  else if (comparison.status === 'different' && isCertain) add('records-differ', subject)
  else if (!isWritten) add('copy-behind', subject)
}

/**
 * Finds committed offsets that only the target has. The switch replaces only the offsets that the source has too, so such an offset stays,
 * and decides where its group starts.
 */
function judgeTargetGroups(
  before: Snapshot,
  { source, target }: Snapshot,
  add: AddProblem,
  note: AddNote,
): void {
  for (const [group, { offsets }] of target.groups) {
    const onSource = source.groups.get(group)
    if (onSource === undefined) {
      if (offsets.length > 0) note('group-only-on-target', group)
      continue
    }
    const earlier = new Set(before.target.groups.get(group)?.offsets.map(partitionName))
    const known = new Set(onSource.offsets.map(partitionName))
    for (const committed of offsets) {
      const name = partitionName(committed)
      if (known.has(name) || committed.offset <= (target.logs.get(name)?.startOffset ?? Infinity)) continue
      // An offset that the earlier snapshot lacks may be MirrorMaker's copy of a commit that the source got just after it was read.
      if (earlier.has(name)) add('offset-only-on-target', `${group}: ${name} is at ${committed.offset}`)
      else add('target-changed', name)
    }
  }
}

function offsetsKey(group: GroupState | undefined): string {
  return (group?.offsets ?? [])
    .map((committed) => `${partitionName(committed)}@${committed.offset}`)
    .sort()
    .join()
}

/**
 * Compares a group's committed offsets on both clusters. A comparison's `translations` map an offset of the source to the same place in the
 * target's log.
 */
function judgeOffsets(
  group: string,
  { source, target }: Snapshot,
  comparisons: ReadonlyMap<string, Comparison>,
  add: AddProblem,
): OffsetVerdict[] {
  const onTarget = new Map(target.groups.get(group)?.offsets.map((one) => [partitionName(one), one.offset]))
  return source.groups.get(group)!.offsets.flatMap((committed): OffsetVerdict[] => {
    const name = partitionName(committed)
    // An offset can outlive its partition if the topic was recreated.
    if (!source.logs.has(name)) return []
    const comparison = comparisons.get(name)
    const targetOffset = onTarget.get(name) ?? null
    const exactOffset =
      comparison?.status === 'equal' ? (comparison.translations.get(committed.offset) ?? null) : null
    const verdict = { group, ...committed, targetOffset, exactOffset }
    const subject = `${group}: ${name}`
    if (exactOffset === null) {
      if (comparison?.status === 'equal') add('unread-records-lost', subject)
      return [{ ...verdict, status: 'unknown' }]
    }
    const { startOffset, endOffset } = target.logs.get(name) ?? { startOffset: 0, endOffset: 0 }
    // An offset before the log counts as none: auto.offset.reset then decides, which by default skips to the end.
    if (targetOffset === null || targetOffset < startOffset) {
      if (endOffset > 0) add('offset-missing', subject)
      return [{ ...verdict, status: 'missing' }]
    }
    if (targetOffset <= exactOffset)
      return [{ ...verdict, status: targetOffset === exactOffset ? 'exact' : 'rereads' }]
    add('offset-skips', `${subject} is at ${targetOffset} instead of ${exactOffset}`)
    return [{ ...verdict, status: 'skips' }]
  })
}
