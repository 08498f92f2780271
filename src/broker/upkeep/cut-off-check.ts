// A broker's *lease* is the time for which it may serve a partition without news from the active controller, or from the replicas that
// could be elected. A replica is *cut off* when that lease has expired, so that the partition may have a leader that this broker does not
// know. It refuses new requests at once. This periodic check also makes it step aside, which ends the requests and queue locks that are
// already there. The check tells idle clients to look for the new leaders, and reports the state.
import type { TopicId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { MetadataNotifier } from '../requests/cluster-metadata.ts'

/** A longer gap between two ticks is a stall of this process. */
const STALL_MIN_MS = 1_500
/** Clients are notified repeatedly, because their first refresh may come before the election. The pause grows with the outage. */
const NOTIFY_PAUSE_MIN_MS = 900
const NOTIFY_PAUSE_MAX_MS = 5_000
const NOTIFY_PAUSE_FRACTION = 0.1

export class CutOffCheck {
  readonly #context: HostingContext
  readonly #lease: LeaseKeeper
  readonly #metadataNotifier: MetadataNotifier
  readonly #onSteppedAside: () => void
  #lastTickAtMs: number
  #graceEndMs = 0
  #cutOffSinceMs: number | null = null
  #notifyAtMs = 0
  #cutOffCount = 0
  #servingLeaderCount = 0

  constructor(
    context: HostingContext,
    lease: LeaseKeeper,
    metadataNotifier: MetadataNotifier,
    onSteppedAside: () => void,
  ) {
    this.#context = context
    this.#lease = lease
    this.#metadataNotifier = metadataNotifier
    this.#onSteppedAside = onSteppedAside
    this.#lastTickAtMs = context.environment.clock.monotonicMs()
  }

  /** The replicas on this broker that refuse clients. */
  get cutOffCount(): number {
    return this.#cutOffCount
  }

  /** Whether the broker is cut off, and has no leadership left for which a client would need it. */
  get isOutOfService(): boolean {
    return this.#cutOffCount > 0 && this.#servingLeaderCount === 0
  }

  tick(): void {
    const { environment, settings } = this.#context
    const lease = this.#lease
    const nowMs = environment.clock.monotonicMs()
    // A stall, such as a long garbage collection, can let the lease expire although no other leader was elected. Stepping aside ends queue
    // locks for good, so after a stall the broker first gets time to renew its lease.
    if (nowMs - this.#lastTickAtMs > STALL_MIN_MS)
      this.#graceEndMs = nowMs + settings.controllerRequestTimeoutMs
    this.#lastTickAtMs = nowMs
    lease.tick()
    // The usual case, in which no partition needs a look. Without `coversAllPartitions`, the lease can still hold for single partitions.
    if (this.#cutOffSinceMs === null && (lease.coversAllPartitions || nowMs < this.#graceEndMs)) return
    this.#cutOffSinceMs ??= nowMs
    this.#checkPartitions()
    if (lease.coversAllPartitions && this.#cutOffCount === 0) this.#cutOffSinceMs = null
    else if (nowMs >= this.#notifyAtMs) this.#notifyClients(nowMs, nowMs - this.#cutOffSinceMs)
  }

  memory(): Record<string, never> {
    return {}
  }

  *problems(): Iterable<NodeFinding> {
    if (this.#cutOffCount === 0) return
    yield {
      code: 'replicas-cut-off',
      message: `Broker ${this.#context.nodeId} refuses reads and writes on ${this.#cutOffCount} of its partitions, which may have leaders that it has not heard of`,
      advice:
        'Start the stopped nodes, or repair the network. It serves again once it reaches the active controller, or every replica that could be elected.',
    }
  }

  #checkPartitions(): void {
    const { registry, environment } = this.#context
    const countBefore = this.#cutOffCount
    let hasSteppedAside = false
    this.#cutOffCount = 0
    this.#servingLeaderCount = 0
    for (const partition of registry.hostedPartitions) {
      const { isCutOff } = partition
      if (isCutOff) this.#cutOffCount++
      else if (partition.leader !== null) this.#servingLeaderCount++
      if (partition.setSteppedAside(isCutOff)) hasSteppedAside = true
    }
    if (hasSteppedAside) this.#onSteppedAside()
    if (this.#cutOffCount > countBefore)
      environment.log.warn('leader-lease-expired', { replicas: this.#cutOffCount })
    else if (this.#cutOffCount === 0 && countBefore > 0) environment.log.info('leader-lease-renewed', {})
  }

  #notifyClients(nowMs: number, outageMs: number): void {
    const image = this.#context.registry.appliedImage
    const topicIds: TopicId[] = []
    for (const { topicId, partitions } of image.topics.values())
      if (partitions.some(({ partition }) => this.#lease.hasExpired({ topicId, partition })))
        topicIds.push(topicId)
    this.#metadataNotifier.requestRefresh(topicIds, image)
    const pauseMs = Math.max(NOTIFY_PAUSE_MIN_MS, NOTIFY_PAUSE_FRACTION * outageMs)
    this.#notifyAtMs = nowMs + Math.min(pauseMs, NOTIFY_PAUSE_MAX_MS)
  }
}
