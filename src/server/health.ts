// The HTTP endpoints with which orchestrators and load balancers check a node, and the rules for when a node is ready, and in sync.

import type { OwnVote } from '../controller/auto-joiner.ts'
import {
  type ClusterImage,
  isBrokerUnfenced,
  nonObserverReplicas,
  type PartitionImage,
} from '../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../core/metadata/reassignment.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../io/net/transport.ts'
import type { BrokerEpoch, ClusterId, NodeId } from '../model/ids.ts'
import { STALE_METADATA_WARNING } from '../model/quorum-texts.ts'

/** Identifies the responding node, so that a launcher can tell its own node from another one on the same port. */
interface NodeIdentity {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId | null
  /** Identifies this node process; also stored in the data directory's lock file. */
  readonly runId: string
}

export interface HealthOptions {
  readonly identity: () => NodeIdentity
  readonly readiness: () => Readiness
  /** What keeps a ready node from being in sync; null if nothing does. */
  readonly outOfSyncReason: () => string | null
  readonly metrics: (request: HttpRequest) => Promise<HttpResponse>
  /** Why the node rejects writes; null if it accepts them. */
  readonly readOnlyReason: () => string | null
  readonly isMetadataStale?: () => boolean
  /**
   * Whether the broker serves as the leader of no partition, and has a replica that is *cut off*: its leader's lease has expired, so
   * another broker may lead by now.
   */
  readonly isCutOff?: () => boolean
  /** Whether the node is *sidelined*, and so leaves its work to others, because its disk has stalled. */
  readonly isStalled?: () => boolean
  readonly warnings?: (() => readonly string[]) | undefined
}

/**
 * Serves these paths:
 * - /healthz: liveness.
 * - /readyz: the readiness of each role as JSON; 503 until the node is ready, while the broker is cut off and leads no partition, and
 *   while the node is sidelined with a stalled disk.
 * - /readyz/in-sync: the same, but also 503 until the node has its vote and is in its ISRs.
 * - /metrics: Prometheus.
 *
 * Read-only mode and stale metadata are reported but do not change the status. The node still serves reads, and a lost quorum would
 * otherwise take all brokers out of service at once.
 */
export function healthHandler(options: HealthOptions): HttpHandler {
  return (request) => {
    const { path } = request
    if (path === '/metrics') return options.metrics(request)
    const readOnly = options.readOnlyReason()
    const isStale = options.isMetadataStale?.() === true
    if (path === '/healthz') {
      const stale = isStale ? `stale: ${STALE_METADATA_WARNING}\n` : ''
      const body = `ok\n${stale}${readOnly === null ? '' : `read-only: ${readOnly}\n`}`
      return { status: 200, body, contentType: 'text/plain; charset=utf-8' }
    }
    if (path !== '/readyz' && path !== '/readyz/in-sync') return null
    const warnings = options.warnings?.() ?? []
    const serving = options.readiness()
    const cutOff =
      options.isCutOff?.() === true ? 'the broker is cut off, and cannot confirm who leads' : null
    const stalled = options.isStalled?.() === true ? 'the disk has stalled' : null
    const mustBeInSync = path === '/readyz/in-sync'
    const reason = serving.reason ?? cutOff ?? stalled ?? (mustBeInSync ? options.outOfSyncReason() : null)
    const readiness = { ...serving, ready: reason === null, reason }
    const report = {
      ...(isStale && { stale: STALE_METADATA_WARNING }),
      ...readiness,
      readOnly,
      ...options.identity(),
      ...(warnings.length > 0 && { warnings }),
    }
    const body = `${JSON.stringify(report)}\n`
    return { status: readiness.ready ? 200 : 503, body, contentType: 'application/json' }
  }
}

/** A broker's startup steps, in order. */
export interface BrokerReadiness {
  /** The broker has registered with the controller since it started. */
  readonly registered: boolean
  /** The broker has applied the metadata up to its own registration, and has opened its logs. */
  readonly caughtUp: boolean
  /** The controller has unfenced the broker, and the broker's own metadata shows it. */
  readonly unfenced: boolean
}

export interface Readiness {
  readonly ready: boolean
  readonly reason: string | null
  readonly broker: BrokerReadiness | null
  readonly controller: { readonly leaderKnown: boolean } | null
}

/** A combined node is ready when its broker is, because unfencing requires a controller quorum. */
export function computeReadiness(
  node: Pick<Readiness, 'broker' | 'controller'> & {
    readonly isStopping: boolean
    readonly isBootstrapAdminPending?: boolean
  },
): Readiness {
  const { broker, controller } = node
  const adminReason =
    node.isBootstrapAdminPending === true ? 'the bootstrap admin user does not exist yet' : null
  const reason = node.isStopping
    ? 'the node is stopping'
    : (notReadyReason(broker, controller) ?? adminReason)
  return { ready: reason === null, reason, broker, controller }
}

function notReadyReason(broker: Readiness['broker'], controller: Readiness['controller']): string | null {
  if (broker !== null) {
    // Ignore `caughtUp`: an unfenced broker has caught up, and opening a new replica's log later must not make it unready.
    if (broker.registered && broker.unfenced) return null
    if (!broker.registered) return 'the broker is not registered yet'
    if (!broker.caughtUp) return 'the broker has not caught up with the metadata yet'
    return 'the broker is not unfenced yet'
  }
  if (controller === null) return 'the node is starting'
  return controller.leaderKnown ? null : 'the controller quorum has no leader'
}

/** The roles of a ready node; null for a role that it does not have. */
export interface InSyncRoles {
  /** Its image must show this run of the broker as unfenced; an older image can still have the ISRs of the previous run. */
  readonly broker: { readonly image: Pick<ClusterImage, 'topics'> } | null
  readonly controller: { readonly ownVote: OwnVote } | null
}

/**
 * Tells a rolling restart or a replacement of disks when it may go on: once this node has its vote, and is back in the ISR of all
 * its partitions. The ISRs are not checked again after that, because under heavy load every broker can lag on some partition, and a load
 * balancer would drop all of them at once.
 */
export class InSyncLatch {
  readonly #brokerId: NodeId
  readonly #isNewDisk: boolean
  #isVoteSettled = false
  #hasBeenInSync = false

  /** @param options.isNewDisk whether no earlier run has caught up on this data directory */
  constructor(brokerId: NodeId, options: { readonly isNewDisk: boolean }) {
    this.#brokerId = brokerId
    this.#isNewDisk = options.isNewDisk
  }

  /** Why the node is not in sync yet; null once it is. The reason names no topic, because the health endpoint needs no authentication. */
  outOfSyncReason({ broker, controller }: InSyncRoles): string | null {
    const voteReason = controller === null ? null : this.#voteReason(controller.ownVote)
    if (broker === null || this.#hasBeenInSync) return voteReason
    // Report the ISR before the vote. A broken link can delay both, and whether it delays the vote depends on where the active controller
    // is.
    const reason = this.#isrReason(broker.image) ?? voteReason
    this.#hasBeenInSync = reason === null
    return reason
  }

  /**
   * Whether the image shows the broker unfenced, and in every ISR that it must join.
   * @param brokerEpoch the last registration from this disk. An image from before it has the ISRs of the previous disk.
   */
  hasCaughtUp(image: Pick<ClusterImage, 'brokers' | 'topics'>, brokerEpoch: BrokerEpoch | null): boolean {
    const broker = image.brokers.get(this.#brokerId)
    return broker?.brokerEpoch === brokerEpoch && isBrokerUnfenced(broker) && this.#isrReason(image) === null
  }

  /**
   * Only a `pending` vote is waited for. `voter` and `removed` settle the matter; `standby` means that no vote is due now, but may be
   * later.
   */
  #voteReason(vote: OwnVote): string | null {
    if (this.#isVoteSettled) return null
    if (vote.state === 'pending') return vote.reason
    this.#isVoteSettled = vote.state !== 'standby'
    return null
  }

  #isrReason({ topics }: Pick<ClusterImage, 'topics'>): string | null {
    let missing = 0
    let leaderless = 0
    for (const { partitions } of topics.values()) {
      for (const partition of partitions) {
        if (!this.#mustJoinIsr(partition)) continue
        missing++
        if (partition.leader === null) leaderless++
      }
    }
    if (missing === 0) return null
    const reason = `the broker is not in the ISR of ${missing} ${missing === 1 ? 'partition' : 'partitions'} yet`
    return leaderless === 0
      ? reason
      : `${reason}, ${leaderless} of them without a leader to copy from; see "vltava cluster health"`
  }

  /** Whether this broker is a replica outside the ISR, and is not in sync until it has joined. */
  #mustJoinIsr(partition: PartitionImage): boolean {
    const { leader, replicas, isr, elr, observers, reassignment } = partition
    const brokerId = this.#brokerId
    if (!replicas.includes(brokerId) || isr.includes(brokerId) || observers.includes(brokerId)) return false
    // A replica that a reassignment adds is normally not waited for, because the original replicas still serve. A new disk does wait if the
    // partition is gaining replicas, since the original ones are then too few to lose one.
    if (reassignment !== null && isBeingAdded(partition, brokerId))
      return this.#isNewDisk && leader !== null && reassignment.target.length > reassignment.original.length
    if (leader !== null) return true
    // Nobody can join the ISR without a leader, so one lost broker would block a cold start for good. A new disk waits all the
    // same: the only records are on the other replicas, whose disks may be the next to go.
    return this.#isNewDisk && !elr.includes(brokerId) && nonObserverReplicas(partition).length > 1
  }
}
