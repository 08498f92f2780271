// A replica is cut off when its leader's lease has expired, so that another broker may lead by now. It refuses new requests at once. This
// periodic check also makes it step aside, which ends the requests and queue locks that are already there. The check tells idle clients to
// look for the new leaders, and reports the state.
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'
import type { MetadataNotifier } from '../cluster/metadata-notifier.ts'
import type { BrokerEnvironment, BrokerSettings } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** A longer gap between two ticks is a stall of this process. */
const STALL_MIN_MS = 1_500
/** Clients are notified repeatedly, because their first refresh may come before the election. The pause grows with the outage. */
const NOTIFY_PAUSE_MIN_MS = 900
const NOTIFY_PAUSE_MAX_MS = 5_000
const NOTIFY_PAUSE_FRACTION = 0.1

export interface CutOffCheckOptions {
  readonly nodeId: NodeId
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  readonly registry: PartitionRegistry
  readonly lease: LeaseKeeper
  readonly metadataNotifier: MetadataNotifier
  readonly onSteppedAside: () => void
}

export class CutOffCheck {
  readonly #options: CutOffCheckOptions
  #lastTickAtMs: number
  #graceEndMs = 0
  #cutOffSinceMs: number | null = null
  #notifyAtMs = 0
  #cutOffCount = 0
  #servingLeaderCount = 0

  constructor(options: CutOffCheckOptions) {
    this.#options = options
    this.#lastTickAtMs = options.environment.clock.monotonicMs()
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
    const { environment, settings, lease } = this.#options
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
      message: `Broker ${this.#options.nodeId} refuses reads and writes on ${this.#cutOffCount} of its partitions, which may have leaders that it has not heard of`,
      advice:
        'Start the stopped nodes, or repair the network. It serves again once it reaches the active controller, or every replica that could be elected.',
    }
  }

  #checkPartitions(): void {
    const { registry, environment, onSteppedAside } = this.#options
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
    if (hasSteppedAside) onSteppedAside()
    if (this.#cutOffCount > countBefore)
      environment.log.warn('leader-lease-expired', { replicas: this.#cutOffCount })
    else if (this.#cutOffCount === 0 && countBefore > 0) environment.log.info('leader-lease-renewed', {})
  }

  #notifyClients(nowMs: number, outageMs: number): void {
    const { registry, lease, metadataNotifier } = this.#options
    const image = registry.appliedImage
    const topicIds: TopicId[] = []
    for (const { topicId, partitions } of image.topics.values())
      if (partitions.some(({ partition }) => lease.hasExpired({ topicId, partition }))) topicIds.push(topicId)
    metadataNotifier.requestRefresh(topicIds, image)
    const pauseMs = Math.max(NOTIFY_PAUSE_MIN_MS, NOTIFY_PAUSE_FRACTION * outageMs)
    this.#notifyAtMs = nowMs + Math.min(pauseMs, NOTIFY_PAUSE_MAX_MS)
  }
}
