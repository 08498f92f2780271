// Lets an operator give up corrupt records that no repair can bring back. The operator first lists the corrupt ranges, and then accepts
// their loss. The leader checks that no other replica has the records, and removes the ranges from its log. Followers with the same damage
// then repair it from the leader. "Erase" means that removal here, and not the erasure of a key.
import { operand } from '../../base/display.ts'
import { hostsOf, isStandbyNode, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { acceptRecordLoss, describeCorruptRanges, LOST_RANGES_MAX } from '../../formats/protocol/log-admin.ts'
import type { CorruptRange } from '../../io/storage/partition-log/log-corruption.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { eraseRange, findEndangeredTransaction } from '../../io/storage/partition-log/range-erasure.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, partitionKey, partitionName, type TopicPartition } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { ReplicaRepairer } from './replica-repairer.ts'

const REQUEST_TIMEOUT_MS = 3_000

type Request = RequestOf<typeof acceptRecordLoss>
type Description = ResponseOf<typeof describeCorruptRanges>
type ListedRange = Request['ranges'][number]

export function acceptLossCommand(topic: string, partition: number): string {
  return `partition accept-loss ${operand(partitionName({ topic, partition }))}`
}

export function addRecordLossHandlers(
  router: AuthorizingRouter,
  context: HostingContext,
  repairer: ReplicaRepairer,
): void {
  router.handle(
    describeCorruptRanges,
    perRequest(ACTIONS.describeTopic, ({ topicId }) => ({ topicId })),
    async ({ body }) => {
      const { log } = context.registry.require(partitionKey(body.topicId, body.partition))
      const corruptRanges = log.health.corruptRanges
        .filter(({ offset, endOffset }) => offset < endOffset)
        .slice(0, LOST_RANGES_MAX)
      const ranges = corruptRanges.map(({ offset, endOffset }) => ({ startOffset: offset, endOffset }))
      const copies =
        body.comparesCopies && ranges.length > 0
          ? await compareCopies(context, body, corruptRanges)
          : undefined
      return { body: { brokerId: context.nodeId, logEndOffset: log.logEndOffset, ranges, copies } }
    },
  )
  router.handle(
    acceptRecordLoss,
    perRequest(ACTIONS.deleteRecords, ({ topicId }) => ({ topicId })),
    async ({ body }) => {
      await repairer.betweenRepairs(() => acceptLoss(context, body))
      // Wake the repair task, which would otherwise count as failing until the end of its backoff.
      repairer.wake()
      return { body: {} }
    },
  )
}

/** Every check precedes the first change, so a refusal has changed nothing. */
async function acceptLoss(context: HostingContext, request: Request): Promise<void> {
  const { registry, nodeId, environment } = context
  const { topicId, partition } = request
  // Stale metadata could lack a replica that has the records.
  const image = await context.freshImage()
  const topic = image.topics.get(topicId)?.name
  if (topic === undefined) throw refusal('The topic has been deleted since the loss was listed.')
  const role = registry.require(partitionKey(topicId, partition)).requireLeader()
  const { log } = role
  const assigned = partitionOf(image, request)
  if (assigned?.leaderEpoch !== role.leaderEpoch) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  if (isInternalTopicName(topic))
    throw refusal(
      `${topic} holds the state of the brokers, which would be inconsistent without some of its records. Restore a backup.`,
    )
  const accepted = log.health.corruptRanges.filter((range) =>
    request.ranges.some((listed) => overlaps(listed, range)),
  )
  if (accepted.length === 0) return
  const grown = accepted.find((range) => !request.ranges.some((listed) => covers(listed, range)))
  if (grown !== undefined)
    throw refusal(`The damage now spans ${offsetsText(grown)}, which is more than was listed. List it again.`)
  for (const brokerId of hostsOf(image, assigned))
    if (brokerId !== nodeId) await requireNoCopy(context, brokerId, { topicId, partition }, accepted)
  for (const range of accepted) await requireErasable(log, range)
  for (const { offset, endOffset } of accepted) {
    if (role.hasEnded)
      throw new VltavaError('NOT_LEADER_OR_FOLLOWER', 'The leader changed before all ranges were erased.', {
        definite: false,
      })
    // Look the range up again, because removing an earlier range moves the later ones within their file.
    const range = log.health.corruptRanges.find((one) => one.offset === offset && one.endOffset === endOffset)
    if (range === undefined) continue
    await eraseRange(log, range)
    environment.log.warn('record-loss-accepted', { topic, partition, offset, endOffset })
  }
}

async function compareCopies(
  context: HostingContext,
  target: TopicPartition,
  ranges: readonly CorruptRange[],
): Promise<Description['copies']> {
  const image = context.registry.appliedImage
  const assigned = partitionOf(image, target)
  const others = (assigned === null ? [] : hostsOf(image, assigned)).filter((id) => id !== context.nodeId)
  if (others.length === 0) return undefined
  return await Promise.all(
    others.map(async (brokerId) => {
      const kept = await findKeptRange(context, brokerId, target, ranges)
      const state =
        kept instanceof VltavaError ? 'unknown' : kept === undefined ? 'lacks-records' : 'has-records'
      return { brokerId, isStandby: isStandbyNode(image, brokerId), state } as const
    }),
  )
}

/** Asks another broker for its copy. Returns a range of which it has records, undefined if it has none, or the error of the request. */
async function findKeptRange(
  { peers }: HostingContext,
  brokerId: NodeId,
  { topicId, partition }: TopicPartition,
  ranges: readonly CorruptRange[],
): Promise<CorruptRange | VltavaError | undefined> {
  try {
    const { body } = await peers.toBroker(
      brokerId,
      describeCorruptRanges,
      { topicId, partition },
      { timeoutMs: REQUEST_TIMEOUT_MS },
    )
    return ranges.find(
      (range) => range.offset < body.logEndOffset && !body.ranges.some((lost) => covers(lost, range)),
    )
  } catch (error) {
    if (error instanceof VltavaError) return error
    throw error
  }
}

async function requireNoCopy(
  context: HostingContext,
  brokerId: NodeId,
  target: TopicPartition,
  ranges: readonly CorruptRange[],
): Promise<void> {
  const kept = await findKeptRange(context, brokerId, target, ranges)
  if (kept instanceof VltavaError)
    throw refusal(
      `The replica on broker ${brokerId} may have the records, but did not report them (${kept.code}). Start that broker, and the log is repaired by itself.`,
    )
  if (kept !== undefined)
    throw refusal(
      `The replica on broker ${brokerId} has records at ${offsetsText(kept)}. Wait for the repair, or look for repair-failed in the leader's log.`,
    )
}

async function requireErasable(log: PartitionLog, range: CorruptRange): Promise<void> {
  if (range.offset < (log.remoteRange?.endOffset ?? 0))
    throw refusal(
      `The object store may have ${offsetsText(range)}. Wait for the repair, and check the store with "vltava cluster health".`,
    )
  // The range may hold a commit or abort marker. Without that marker, its transaction would end with the producer's next one.
  const firstOffset = await findEndangeredTransaction(log, range)
  if (firstOffset !== null)
    throw refusal(
      `The marker of the transaction that began at offset ${firstOffset} may be among ${offsetsText(range)}, and its outcome could change without it. Restore a backup, or delete the records before offset ${range.endOffset} with "vltava topic delete-records".`,
    )
}

function overlaps(listed: ListedRange, range: CorruptRange): boolean {
  return Math.max(listed.startOffset, range.offset) < Math.min(listed.endOffset, range.endOffset)
}

function covers(listed: ListedRange, range: CorruptRange): boolean {
  return listed.startOffset <= range.offset && range.endOffset <= listed.endOffset
}

function offsetsText({ offset, endOffset }: CorruptRange): string {
  return `offsets ${offset} to ${endOffset - 1}`
}

function refusal(detail: string): VltavaError {
  return new VltavaError('POLICY_VIOLATION', `Nothing was changed. ${detail}`)
}
