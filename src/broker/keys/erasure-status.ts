// Reports whether the records of an erased key have left every disk. The leader checks with all brokers, not only the replicas,
// because a former replica may still have files. A broker that does not respond counts as pending.
import { AssertionError } from '../../base/assert.ts'
import {
  hostsPartition,
  isBrokerUnfenced,
  type PartitionImage,
  partitionOf,
} from '../../core/metadata/cluster-image.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { checkErasure, describeErasure } from '../../formats/protocol/keys/erasure-apis.ts'
import { findStrayCopy } from '../../io/storage/directory/stray-copies.ts'
import { JOURNAL_FILE } from '../../io/storage/journal/journal-format.ts'
import { type ErasureMarker, readErasureMarker } from '../../io/storage/keys/erasure-markers.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, type Offset, partitionKey } from '../../model/ids.ts'
import type { AuthorizingRouter } from '../../security/acl/native-authorization.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import type { Partition } from '../partition/partition.ts'
import { confirmedEpoch } from '../upkeep/compaction-peers.ts'
import { indexRequiredError, logChangedError, requireKeyPartition, toLookupError } from './key-requests.ts'

const CHECK_TIMEOUT_MS = 3_000

type Request = RequestOf<typeof describeErasure>
type Check = RequestOf<typeof checkErasure>
type CheckResult = ResponseOf<typeof checkErasure>

const UNREACHABLE: CheckResult = { reason: 'unreachable', path: null }

interface ErasureStatusOptions
  extends Pick<BrokerContext, 'nodeId' | 'registry' | 'peers' | 'settings' | 'freshImage'> {
  readonly directory: LogDirectory
}

export class ErasureStatus {
  readonly #options: ErasureStatusOptions
  /** The journal has no records of the partition below this offset. A change of the replicas or the leader replaces the key. */
  readonly #wipedBelow = new WeakMap<PartitionImage, Offset>()

  constructor(options: ErasureStatusOptions) {
    this.#options = options
  }

  addHandlers(router: AuthorizingRouter): void {
    router.handle(describeErasure, async ({ body }) => ({ body: await this.#describe(body) }))
    router.handle(checkErasure, async ({ body }) => ({
      body: await this.#check(this.#options.nodeId, body),
    }))
  }

  async #describe(request: Request): Promise<ResponseOf<typeof describeErasure>> {
    const { registry, settings, freshImage } = this.#options
    const { topicId, partition } = request
    // A replaced leader could miss a newer erasure, or a new replica.
    const { brokers } = await freshImage()
    const hosted = registry.require(partitionKey(topicId, partition))
    const role = hosted.requireLeader()
    role.checkEpoch(request.currentLeaderEpoch)
    if (hosted.keyIndex === null) throw indexRequiredError(this.#options, request, 'An erasure')
    requireKeyPartition(this.#options, request, request.key)
    const marker = await findMarker(hosted.keyIndex, request).catch((thrown: unknown) => {
      throw fromWireError(toLookupError(thrown))
    })
    const maxLagMs = settings.cleaner.eraseMaxLagMs
    if (marker === null) return { offset: null, erasedAtMs: -1, maxLagMs, pending: [] }
    const check = { topicId, partition, leaderEpoch: role.leaderEpoch, offset: marker.offset }
    const pending = await Promise.all(
      Array.from(brokers, async ([brokerId, broker]) => {
        const { reason, path } = isBrokerUnfenced(broker) ? await this.#check(brokerId, check) : UNREACHABLE
        return reason === null ? [] : [{ brokerId, reason, path }]
      }),
    )
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const sorted = pending.flat().sort((a, b) => a.brokerId - b.brokerId)
    return { offset: marker.offset, erasedAtMs: marker.timestampMs, maxLagMs, pending: sorted }
  }

  async #check(brokerId: NodeId, check: Check): Promise<CheckResult> {
    const { nodeId, peers } = this.#options
    try {
      if (brokerId === nodeId) return await this.#checkLocally(check)
      return (await peers.toBroker(brokerId, checkErasure, check, { timeoutMs: CHECK_TIMEOUT_MS })).body
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown
      return UNREACHABLE
    }
  }

  async #checkLocally(check: Check): Promise<CheckResult> {
    const { registry, directory, nodeId } = this.#options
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
      await directory.checkpointJournal()
      this.#wipedBelow.set(image, doneBelow)
    }
    return { reason: null, path: null }
  }
}

/** No segment has a record that a marker below this offset has erased, whether an erasure, a deletion or a compaction took it. */
function appliedBelow(hosted: Partition | null, { leaderEpoch }: Check): Offset {
  if (hosted === null || confirmedEpoch(hosted) !== leaderEpoch) return 0
  const { compaction, logStartOffset, localLogStartOffset } = hosted.log
  // A restore has yet to download older records.
  if (localLogStartOffset > logStartOffset) return 0
  return Math.max(compaction.erasedBelow, compaction.purgedBelow, compaction.level.cleanedBelow)
}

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
