// The invariants over all nodes of a simulated cluster. A run that breaks one of these ends with its number.
//
// - INV-1, 2, 7: committed records are the same on all replicas, by the view of the controller and of the leader
// - INV-3, 14: the leader is in the in-sync set and fetches nothing; a follower has one fetcher
// - INV-4, 5, 13: the leader and every member of the in-sync set have all that was ever committed
// - INV-6: the leader counts at least the in-sync set that the controller has
// - INV-8, 9: records that were read or acknowledged stay
// - INV-10, 18: metadata at one offset is the same on all nodes
// - INV-11, 12: members of the in-sync set are unfenced replicas; eligible replicas lie outside of it, and none exist while it
//   is large enough
// - INV-15, 19: leader epochs and their start offsets ascend; one leader for each epoch
// - INV-16, 17, 23: high watermarks and terms do not go back within a run of a process, epochs never
// - INV-20 to 22: entries are durable on a majority before they are committed; a snapshot stands for what is missing from a
//   metadata log
// - INV-25: log start ≤ high watermark ≤ log end
// - REP-13, 33: a consumer is told "out of range" or "lost" only of records that were deleted or lost
// - REP-20: records are committed only when `min.insync.replicas` replicas have fsynced them
// - REP-35, CHK-19: records are committed before they are read or acknowledged
// - REP-44: deleted records do not come back
// - RACKS, HOSTS, REMOVAL: new partitions are writable, spread as well as they can be, and on no cordoned broker; a removed broker hosts none
// - GROWTH: topics never lose partitions
// - GRAY: a partition that can do without a lost link or a full disk acknowledges within 8 s
// - STALE-LEADER, SINGLE-CONNECTION: within 10 s a replaced leader stops serving, and its clients are with the new one
// - OWN-WRITES, MONOTONIC, CAUSAL, FALSE-LOSS: the promises to sessions (session-promises.ts)
// - TXN-12, TXN-15, ONE-OWNER, AT-LEAST-ONCE: the promises of a group (group-promises.ts)
// - ATOMICITY, ABORTED-READ, EXACTLY-ONCE, HANGING, STABLE-OFFSET, TX-18, TX-20: the promises of transactions (../transactions/)
// - NO-GAP, LOST-OBJECT, SAME-BYTES, IMMUTABLE, RETENTION, HISTORY, OBJ-17, UPLOAD, GARBAGE, BACKUP-CUT, BACKUP-RECORDS, RESTORE:
//   the promises of tiered topics and backups (../object-storage/)
// - JEP-4: no process ends itself or logs an error without a reason
// - LIVENESS: the recovery and the end of a run take no longer than they may
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { IsrInvariants } from './isr-invariants.ts'
import { MetadataInvariants } from './metadata-invariants.ts'
import { ReplicaInvariants } from './replica-invariants.ts'
import { demand } from './violation.ts'

/** The number of events between two comparisons of whole logs. */
const DEEP_EVERY_EVENTS = 500

export class ClusterInvariants {
  readonly #replicas = new ReplicaInvariants()
  readonly #metadata = new MetadataInvariants()
  readonly #isr = new IsrInvariants()
  #events = 0

  /**
   * Checks the cluster. Call it after every event in which a node may have changed, once all promise reactions have run.
   * @param changed the nodes that may have changed since the last call; null for any node. When the change committed records or
   * brought newer metadata, all nodes are checked.
   * @throws InvariantViolation
   */
  check(nodes: readonly RunningNodeView[], changed: ReadonlySet<NodeId> | null = null): void {
    const touched = changed === null ? nodes : nodes.filter(({ id }) => changed.has(id))
    const { newest } = this.#metadata
    const committed = this.#replicas.commits
    this.#metadata.check(touched)
    this.#replicas.checkCheap(touched)
    const isForAll = newest !== this.#metadata.newest || committed !== this.#replicas.commits
    this.#isr.check(nodes, {
      touched: isForAll ? nodes : touched,
      newest: this.#metadata.newest,
      committedEnd: (key) => this.#replicas.committedEnd(key),
    })
    if (++this.#events % DEEP_EVERY_EVENTS === 0) this.checkDeep(nodes)
  }

  /** Compares the files of all replicas. Also called at the end. @throws InvariantViolation */
  checkDeep(nodes: readonly RunningNodeView[]): void {
    const committed = this.#metadata.newest
    if (committed !== null) this.#replicas.checkDeep(nodes, committed)
  }

  /** Checks that an acknowledged record is committed (CHK-19). @throws InvariantViolation */
  acknowledged(key: { readonly topicId: string; readonly partition: number }, offset: number): void {
    const end = this.#replicas.committedEnd(`${key.topicId}/${key.partition}`)
    demand(
      offset < end,
      'CHK-19',
      () =>
        `offset ${offset} of ${key.topicId}/${key.partition} was acknowledged, but only ${end} records are committed`,
    )
  }

  /** Records that a deletion up to this offset was acknowledged (REP-44). */
  deleted(key: { readonly topicId: string; readonly partition: number }, offset: number): void {
    this.#replicas.deleted(`${key.topicId}/${key.partition}`, offset)
  }

  /** Checks that a record that a client read was committed (REP-35). @throws InvariantViolation */
  read(key: { readonly topicId: string; readonly partition: number }, offset: number): void {
    const end = this.#replicas.committedEnd(`${key.topicId}/${key.partition}`)
    demand(
      offset < end,
      'REP-35',
      () =>
        `offset ${offset} of ${key.topicId}/${key.partition} was read, but only ${end} records are committed`,
    )
  }

  /** The id of a topic in the newest committed metadata; null without a topic of this name. */
  topicId(name: string): string | null {
    return this.#metadata.newest?.topicIds.get(name) ?? null
  }

  /** The newest committed metadata of any node so far; null before the first. */
  get newestMetadata(): ClusterImage | null {
    return this.#metadata.newest
  }

  /** The number of partitions that were spread over racks. */
  get spreadOverRacks(): number {
    return this.#metadata.spreadOverRacks
  }

  /** The number of partitions that got a replica on a broker that was down, although enough others were up. */
  get placedDuringOutage(): number {
    return this.#metadata.placedDuringOutage
  }

  /** The number of placements that passed over a live cordoned broker. */
  get passedOver(): number {
    return this.#metadata.passedOver
  }

  /** All records below this offset were committed at some time. @param key topic id and partition */
  committedEnd(key: string): number {
    return this.#replicas.committedEnd(key)
  }

  diskReplaced(nodeId: number): void {
    this.#metadata.forget(nodeId)
    this.#isr.diskReplaced(nodeId)
  }
}
