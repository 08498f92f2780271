// Dials the standbys that have fallen silent. While the link was down, an operator may have recovered the cluster on one of them, and this
// node must then exit. A node learns of a recovery only on a connection that it has opened itself (ADR 68).
import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import { isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import type { NodeId } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

/** About this long after a link heals, both regions may still take writes. */
const INTERVAL_MS = 2_000
const TIMEOUT_MS = 5_000

export class StandbyDialer {
  readonly #context: FeatureContext
  readonly #loop: TaskLoop
  #isActive = false

  constructor(context: FeatureContext) {
    this.#context = context
    this.#loop = context.tasks.whenWoken({ name: 'standby-dial', onError: 'fatal' }, () => this.#dialAll())
  }

  onImage(): void {
    if (!this.#isActive && this.#silentStandbys().length > 0) this.#loop.wake()
  }

  async #dialAll(): Promise<number> {
    const { peers } = this.#context
    const standbys = this.#silentStandbys()
    this.#isActive = standbys.length > 0
    // Only the handshake matters. The request makes a connection that has died silently show itself.
    await Promise.allSettled(
      standbys.map((id) => peers.toBroker(id, clusterMetadata, { topics: [] }, { timeoutMs: TIMEOUT_MS })),
    )
    return this.#isActive ? INTERVAL_MS : NEVER
  }

  #silentStandbys(): readonly NodeId[] {
    const image = this.#context.image()
    if (isStandbyNode(image, this.#context.nodeId)) return []
    return image.standbys?.nodeIds.filter((id) => image.brokers.get(id)?.fenced === true) ?? []
  }
}
