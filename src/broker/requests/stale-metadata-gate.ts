// Decides whether a broker that is cut off from the controller, so that its metadata may name former leaders, responds to metadata
// requests.
//
// Clients prefer a connected broker for metadata, and try the others only after an error. So a cut-off broker must refuse,
// or they would never find the new leader. It cannot refuse for good: a new client needs the list of brokers, and if the others are really
// down, this metadata is the best there is. So each connection gets refusals and responses in turns.
import type { Clock } from '../../base/clock.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'

/** Outlasts a client's backoff, so that all brokers on this side of a network partition refuse it in the same round of attempts. */
const REFUSE_MS = 2_000
const RESPOND_MS = 250

type Lease = Pick<LeaseKeeper, 'coversAllPartitions' | 'hasExpired'>

export class StaleMetadataGate {
  readonly #clock: Clock
  readonly #lease: Lease
  readonly #turnByConnection = new WeakMap<object, { readonly refuses: boolean; readonly endMs: number }>()

  constructor(clock: Clock, lease: Lease) {
    this.#clock = clock
    this.#lease = lease
  }

  /** @throws VltavaError BROKER_FENCED if the client should try the other brokers first */
  check(
    connection: object,
    { topics, allowsStale }: RequestOf<typeof clusterMetadata>,
    image: ClusterImage,
  ): void {
    // A broker's lease is its right to serve a partition without news from the controller. While the lease covers all partitions, the
    // broker responds to every request. A client that sets `allowsStale` accepts outdated metadata, and is not refused either.
    const isStale = !this.#lease.coversAllPartitions && topics?.some((name) => this.#isInDoubt(name, image))
    const nowMs = this.#clock.monotonicMs()
    let turn = this.#turnByConnection.get(connection)
    // A connection starts with a turn of responses. The next turn begins only with a request, and not when the time is up. So a client that
    // was refused, and has then spent long on dead brokers, gets a response when it returns.
    if (turn === undefined || this.#lease.coversAllPartitions)
      turn = { refuses: false, endMs: nowMs + RESPOND_MS }
    else if (!isStale || allowsStale === true) return
    else if (nowMs >= turn.endMs)
      turn = { refuses: !turn.refuses, endMs: nowMs + (turn.refuses ? RESPOND_MS : REFUSE_MS) }
    this.#turnByConnection.set(connection, turn)
    if (!turn.refuses) return
    throw new VltavaError(
      'BROKER_FENCED',
      'This broker reaches no active controller, so the leaders that it knows may have been replaced. Try another broker, or check "vltava cluster health".',
    )
  }

  /** Whether this broker's lease has expired for a partition of the topic, which may then have a leader that this broker does not know. */
  #isInDoubt(name: string, { topics, topicIds }: ClusterImage): boolean {
    const topic = topics.get(topicIds.get(name) ?? '')
    if (topic === undefined) return false
    return topic.partitions.some(({ partition }) =>
      this.#lease.hasExpired({ topicId: topic.topicId, partition }),
    )
  }
}
