// Explains why `waitForGroup` has timed out. That call waits until a group has committed past certain records. A *target* is the offset
// after such a record, which the group's committed offset (`position`) must reach.
import { VltavaError } from '../../model/errors.ts'
import type { GroupDescription, GroupPartition } from '../admin/group-description.ts'
import { describeBlockingTransaction } from '../common/records.ts'
import type { PartitionPosition, WaitArguments } from './wait-arguments.ts'

/** The group as it is after the timeout, or why that is unknown; null if there was no response in time. */
export type GroupFinding = GroupDescription | VltavaError | null

/** @param targets the offsets that were not reached; empty if the wait did not get as far as to know them */
export function timeoutError(
  { group, topic, timeoutMs }: WaitArguments,
  targets: readonly PartitionPosition[],
  finding: GroupFinding,
): VltavaError {
  const [first] = targets
  const others = targets.length > 1 ? ` (the first of ${targets.length} such partitions)` : ''
  const record =
    first === undefined ? 'the records' : `offset ${first.offset - 1} in partition ${first.partition}`
  const summary = `waitForGroup: timed out after ${timeoutMs} ms waiting for group "${group}" to commit past ${record} of topic "${topic}"${others}.`
  const cause = finding instanceof VltavaError ? finding : undefined
  return new VltavaError('REQUEST_TIMED_OUT', `${summary} ${explain(topic, first, finding)}`, {
    definite: true,
    cause,
  })
}

function explain(topic: string, target: PartitionPosition | undefined, finding: GroupFinding): string {
  if (finding instanceof VltavaError)
    return finding.code === 'GROUP_ID_NOT_FOUND'
      ? 'The group does not exist. Check its name, and that its worker has started.'
      : `Its progress is unknown: ${finding.message}`
  if (finding === null || target === undefined)
    return 'Its progress is unknown, because the cluster did not respond in time. Check the bootstrap addresses, and run: vltava cluster health'
  const state = finding.partitions.find((one) => one.topic === topic && one.partition === target.partition)
  const position = state?.position ?? null
  const standing =
    position === null ? 'It has no committed offset there.' : `Its committed offset is ${position}.`
  return `${standing} ${causeInLog(target, state) ?? causeInGroup(topic, finding, state)}`
}

function causeInLog({ offset }: PartitionPosition, state: GroupPartition | undefined): string | null {
  if (state === undefined) return null
  const { position, logStartOffset, highWatermark, blockedBy } = state
  if (highWatermark === null || logStartOffset === null)
    return 'The leader of the partition does not respond. Run: vltava cluster health'
  if (offset > highWatermark)
    return `Consumers can read only below offset ${highWatermark}: the record is not replicated yet, was lost, or belongs to an earlier topic of this name.`
  if (position !== null && position >= offset)
    return 'That commit came just too late, or is from before the log was truncated.'
  if (offset <= logStartOffset)
    return `The record has been deleted: the log starts at offset ${logStartOffset}.`
  if (blockedBy === null) return null
  return `It is held up by ${describeBlockingTransaction(blockedBy)}. If that transaction is yours, wait only after it has committed.`
}

function causeInGroup(
  topic: string,
  { members, kind }: GroupDescription,
  state: GroupPartition | undefined,
): string {
  if (members.length === 0)
    return 'The group has no members. Start its worker, or see `worker.done` for why it stopped.'
  if (!members.some(({ topics }) => topics.includes(topic)))
    return 'None of its members subscribes to this topic. Check the name of the group.'
  const owner = members.find(({ memberId }) => memberId === state?.memberId)
  if (owner === undefined) return 'The partition has no owner, because the group is rebalancing.'
  const member = `The partition's owner, client "${owner.clientId}" at ${owner.host},`
  if (!owner.isConnected) return `${member} has lost its connection.`
  return kind === 'classic'
    ? `${member} is a Kafka consumer that is behind or has not committed yet. Check its auto.commit.interval.ms.`
    : `${member} is behind, has a slow or failing handler, or has not committed yet.`
}
