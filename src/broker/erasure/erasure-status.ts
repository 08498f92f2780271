// Reports whether the records of an erased key have left every disk. The leader checks with all brokers, not only the replicas,
// because a former replica may still have files, and any broker may have a copy in another topic. A broker that does not respond
// counts as pending.
//
// A copy is a dead letter, a replay, a job result or a timer of the key, or the error text of one of its jobs in the state of a queue.
// A marker is the special tombstone that an erasure appends. The log cleaner later *applies* it, which removes the key's earlier records.

import { AssertionError } from '../../base/assert.ts'
import {
  hostsPartition,
  isBrokerUnfenced,
  type PartitionImage,
  partitionOf,
} from '../../core/metadata/cluster-image.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { describeErasure, PENDING_ERASURES_MAX } from '../../formats/protocol/erasure.ts'
import {
  checkErasedCopies,
  checkErasure,
  checkInternalTopics,
  removeErasedCopies,
} from '../../formats/protocol/peer/erasure.ts'
import { findStrayCopy } from '../../io/storage/directory/topic-directories.ts'
import { JOURNAL_FILE } from '../../io/storage/journal/journal-file.ts'
import { type ErasureMarker, readErasureMarker } from '../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, type Offset, partitionKey } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import type { BrokerFeature } from '../feature/broker-feature.ts'
import {
  indexRequiredError,
  logChangedError,
  requireKeyPartition,
  toLookupError,
} from '../keys/key-context.ts'
import type { Partition } from '../partition/partition.ts'
import { confirmedEpoch } from '../upkeep/compaction-peers.ts'
import { type Copy, CopyCheck, type ErasureContext } from './copy-check.ts'

const CHECK_TIMEOUT_MS = 3_000
/** A search for copies reads for a few seconds, and may have to load the state of a queue. */
const COPY_CHECK_TIMEOUT_MS = 10_000
/**
 * A margin for the clocks of other brokers, which set the timestamps in the internal topics. Times are also rounded up to a multiple of it,
 * so that erasures at about the same time share a cached result.
 */
const CLOCK_SKEW_MS = 60_000

type Request = RequestOf<typeof describeErasure>
type Check = RequestOf<typeof checkErasure>
type CheckResult = ResponseOf<typeof checkErasure>
type Response = ResponseOf<typeof describeErasure>
type Pending = Response['pending'][number]

const UNREACHABLE: CheckResult = { reason: 'unreachable', path: null }

/**
 * Serves the requests that report the progress of an erasure, and the one with which marker-deletion.ts has its copies removed. It is a
 * feature of its own because it needs the key index, the queues and the log cleaner (ADR 117).
 */
export function erasureFeature(context: ErasureContext): BrokerFeature {
  return {
    addHandlers: (router) => {
      new ErasureStatus(context).addHandlers(router)
      router.handle(removeErasedCopies, async ({ body }) => {
        const topic = context.image().topics.get(body.topicId)
        if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID')
        // The topic's markers are about to be deleted. `settle` has this broker's erased *letters* (dead letters, replays and job results)
        // removed, and resolves to why the markers are still needed, or to null.
        return { body: { reason: await context.letters.settle(topic) } }
      })
    },
    onImage: () => context.letters.replicas.onImage(context.registry.appliedImage, context.nodeId),
    memory: () => ({}),
  }
}

class ErasureStatus {
  readonly #context: ErasureContext
  readonly #copies: CopyCheck
  /**
   * The journal has no erased records of the partition below this offset. A change of the replicas or the leader creates a new
   * `PartitionImage`, which discards the entry.
   */
  readonly #wipedBelow = new WeakMap<PartitionImage, Offset>()

  constructor(context: ErasureContext) {
    this.#context = context
    this.#copies = new CopyCheck(context)
  }

  addHandlers(router: AuthorizingRouter): void {
    const copies = this.#copies
    router.handle(
      describeErasure,
      perRequest(ACTIONS.deleteRecords, ({ topicId }) => ({ topicId })),
      async ({ body }, permissions) => {
        const status = await this.#describe(body)
        const mayName = (topic: string): boolean =>
          isInternalTopicName(topic) || permissions.may('describe', 'topic', topic)
        const pending = status.pending.map((one) =>
          one.topic === undefined || mayName(one.topic) ? one : { ...one, topic: undefined },
        )
        return { body: { ...status, pending } }
      },
    )
    router.handle(checkErasedCopies, async ({ body }) => ({ body: await copies.checkCopies(body) }))
    router.handle(checkInternalTopics, async ({ body }) => ({
      body: { copies: await copies.checkInternalTopics(body) },
    }))
    router.handle(checkErasure, async ({ body }) => ({
      body: await this.#checkLog(this.#context.nodeId, body),
    }))
  }

  /** At the leader: finds the key's latest marker, and asks each broker first about the erased partition, and then about copies. */
  async #describe(request: Request): Promise<Response> {
    const { registry, settings, freshImage } = this.#context
    const { topicId, partition } = request
    // A replaced leader could miss a newer erasure, or a new replica.
    const { brokers } = await freshImage()
    const hosted = registry.require(partitionKey(topicId, partition))
    const role = hosted.requireLeader()
    role.checkEpoch(request.currentLeaderEpoch)
    if (hosted.keyIndex === null) throw indexRequiredError(this.#context, request, 'An erasure')
    requireKeyPartition(this.#context, request, request.key)
    const marker = await findMarker(hosted.keyIndex, request).catch((thrown: unknown) => {
      throw fromWireError(toLookupError(thrown))
    })
    const maxLagMs = settings.cleaner.eraseMaxLagMs
    if (marker === null) return { offset: null, erasedAtMs: -1, maxLagMs, pending: [] }
    const check = { topicId, partition, leaderEpoch: role.leaderEpoch, offset: marker.offset }
    const live = Array.from(brokers).flatMap(([brokerId, broker]) =>
      isBrokerUnfenced(broker) ? [brokerId] : [],
    )
    const checkReplica = async (brokerId: NodeId): Promise<Pending[]> => {
      const { reason, path } = live.includes(brokerId) ? await this.#checkLog(brokerId, check) : UNREACHABLE
      return reason === null ? [] : [{ brokerId, reason, path }]
    }
    const replicas = (await Promise.all(Array.from(brokers.keys(), checkReplica))).flat()
    const erasedAtMs = marker.timestampMs >= 0 ? marker.timestampMs : this.#latestErasureMs(hosted)
    const responsive = live.filter(
      (id) => !replicas.some((one) => one.brokerId === id && one.reason === 'unreachable'),
    )
    const erasure = { topicId, partition, key: request.key, offset: marker.offset, erasedAtMs }
    const copies = await this.#findCopies(responsive, erasure, replicas.length > 0)
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const pending = [...replicas, ...copies].sort((a, b) => a.brokerId - b.brokerId)
    return { offset: marker.offset, erasedAtMs: marker.timestampMs, maxLagMs, pending }
  }

  /**
   * Stands in for the time of an erasure whose marker is no longer in the log. Compaction keeps a marker for at least `eraseMaxLagMs`, and
   * retention keeps it for the retention time. So the erasure counts as being as old as the shorter of the two.
   */
  #latestErasureMs({ log }: Partition): number {
    const { environment, settings } = this.#context
    const ageMs = Math.min(
      log.settings.retentionMs ?? Number.POSITIVE_INFINITY,
      settings.cleaner.eraseMaxLagMs,
    )
    return Math.max(0, Math.floor(environment.clock.wallMs() - ageMs))
  }

  /**
   * Asks the brokers for copies in other topics, and then in the internal topics. If `isPending`, the erased partition itself is not clean
   * yet. The result then has only the copies that were found, and the internal topics are not checked.
   */
  async #findCopies(
    brokerIds: readonly NodeId[],
    erasure: RequestOf<typeof checkErasedCopies>,
    isPending: boolean,
  ): Promise<Pending[]> {
    const { nodeId, peers } = this.#context
    const options = { timeoutMs: COPY_CHECK_TIMEOUT_MS }
    const removalTimesMs: number[] = []
    const found = await checkBrokers(brokerIds, async (brokerId) => {
      const response =
        brokerId === nodeId
          ? await this.#copies.checkCopies(erasure)
          : (await peers.toBroker(brokerId, checkErasedCopies, erasure, options)).body
      if (response.errorsUntilMs !== null) removalTimesMs.push(response.errorsUntilMs)
      return response.copies
    })
    if (isPending) return found.filter(({ reason }) => reason !== 'unreachable')
    if (found.length > 0) return found
    // Erased timers and job errors are only replaced by newer records, and stay in the internal topics until compaction. So the brokers
    // look for records that were replaced up to these times. A broker's `errorsUntilMs` is the time up to which its queues' states may have
    // errors of the key, and is null if it has no queue to check.
    const withSkew = (timeMs: number): number => (Math.ceil(timeMs / CLOCK_SKEW_MS) + 1) * CLOCK_SKEW_MS
    const request = {
      timersUntilMs: withSkew(erasure.erasedAtMs),
      errorsUntilMs:
        removalTimesMs.length === 0 ? null : withSkew(Math.max(erasure.erasedAtMs, ...removalTimesMs)),
    }
    return await checkBrokers(brokerIds, async (brokerId) =>
      brokerId === nodeId
        ? await this.#copies.checkInternalTopics(request)
        : (await peers.toBroker(brokerId, checkInternalTopics, request, options)).body.copies,
    )
  }

  async #checkLog(brokerId: NodeId, check: Check): Promise<CheckResult> {
    const { nodeId, peers } = this.#context
    try {
      if (brokerId === nodeId) return await this.#checkLocally(check)
      return (await peers.toBroker(brokerId, checkErasure, check, { timeoutMs: CHECK_TIMEOUT_MS })).body
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown
      return UNREACHABLE
    }
  }

  /**
   * Whether this broker's files may still have records that the marker has erased. The reason is `scheduled` while the replica has yet to
   * apply the marker, and `other-file` for a file outside the live log. A null reason means that the records are gone, also from the
   * journal.
   */
  async #checkLocally(check: Check): Promise<CheckResult> {
    const { registry, directory, nodeId } = this.#context
    const image = partitionOf(registry.appliedImage, check)
    if (image?.leaderEpoch !== check.leaderEpoch) return { reason: 'scheduled', path: null }
    const isReplica = hostsPartition(registry.appliedImage, image, nodeId)
    const hosted = registry.find(partitionKey(check.topicId, check.partition))
    const doneBelow = isReplica ? appliedBelow(hosted, check) : Number.POSITIVE_INFINITY
    if (doneBelow <= check.offset) return { reason: 'scheduled', path: null }
    const path = directory.hasUnusedJournal
      ? JOURNAL_FILE
      : await findStrayCopy(directory, { ...check, isReplica })
    if (path !== null) return { reason: 'other-file', path }
    if ((this.#wipedBelow.get(image) ?? 0) <= check.offset) {
      await directory.journal.checkpoint()
      this.#wipedBelow.set(image, doneBelow)
    }
    return { reason: null, path: null }
  }
}

async function checkBrokers(
  brokerIds: readonly NodeId[],
  check: (brokerId: NodeId) => Promise<readonly Copy[]>,
): Promise<Pending[]> {
  const checkOne = async (brokerId: NodeId): Promise<Pending[]> => {
    try {
      return (await check(brokerId)).map((copy) => ({ brokerId, ...copy }))
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown
      return [{ brokerId, reason: 'unreachable', path: null }]
    }
  }
  return (await Promise.all(brokerIds.map(checkOne))).flat().slice(0, PENDING_ERASURES_MAX / 2)
}

/**
 * The offset below which all erasure markers have taken effect on this replica: no segment still has a record that they erase. It makes no
 * difference whether an erasure, a deletion or a compaction removed the record.
 */
function appliedBelow(hosted: Partition | null, { leaderEpoch }: Check): Offset {
  // The confirmed epoch is the one in which this log is known to be a prefix of the leader's. Otherwise its offsets may mean other records.
  if (hosted === null || confirmedEpoch(hosted) !== leaderEpoch) return 0
  const { compaction, logStartOffset, localLogStartOffset } = hosted.log
  // A restore has yet to download older records.
  if (localLogStartOffset > logStartOffset) return 0
  // These are the ends of three prefixes of the log: the one whose markers are applied, the deleted one that has left the segments, and the
  // compacted one.
  return Math.max(compaction.erasedBelow, compaction.purgedBelow, compaction.level.cleanedBelow)
}

/**
 * The key's latest marker in the log; null if there is none. If the request names an offset from which retention or compaction may have
 * removed the marker, that offset counts as the marker, with the timestamp -1.
 */
async function findMarker(index: KeyIndex, { key, offset: given }: Request): Promise<ErasureMarker | null> {
  const { log, revision } = index
  const offset = await index.latestErasure(key, {
    startOffset: log.logStartOffset,
    endOffset: log.logEndOffset,
  })
  if (revision !== index.revision) throw logChangedError()
  if (offset !== null) return await readErasureMarker(index, offset)
  const mayBeRemoved = given !== null && given < Math.max(log.logStartOffset, log.compaction.removedBelow)
  return mayBeRemoved ? { offset: given, key: null, timestampMs: -1 } : null
}
