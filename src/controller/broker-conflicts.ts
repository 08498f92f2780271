// Refuses brokers that have applied metadata which this controller's log lacks. Following the older history would make them delete
// or truncate logs by assignments and leaders that were replaced long ago.

import { isStandbyNode } from '../core/metadata/cluster-image.ts'
import type { Connection } from '../io/net/connection.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { lacksPosition, type MetadataPosition, metadataConflictAdvice } from '../model/metadata-lineage.ts'
import type { NodeFinding } from '../model/problems.ts'
import { peerIdentity } from './broker-flows.ts'
import { COMMAND_TIMEOUT_MS } from './controller-environment.ts'
import { conflictMessage, type LineageGuardOptions } from './lineage-guard.ts'

type Options = Omit<LineageGuardOptions, 'environment'>

export class BrokerConflicts {
  readonly #options: Options
  readonly #refused = new Map<NodeId, Connection>()

  constructor(options: Options) {
    this.#options = options
  }

  get problems(): readonly NodeFinding[] {
    const { nodeId, controller } = this.#options
    if (controller.activeTerm === null) return []
    return [...this.#refused]
      .filter(([, connection]) => connection.isOpen)
      .map(([brokerId]) => ({
        code: 'metadata-conflict',
        message: conflictMessage(brokerId, nodeId),
        advice: this.#adviceFor(brokerId),
      }))
  }

  #adviceFor(brokerId: NodeId): string {
    return metadataConflictAdvice(isStandbyNode(this.#options.controller.image, brokerId))
  }

  /**
   * Runs the handler of a broker's request. Without `applied`, the verdict on the connection's earlier requests counts.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID
   */
  unlessInConflict<T>(
    connection: Connection,
    applied: MetadataPosition | undefined,
    handle: () => Promise<T>,
  ): Promise<T> {
    const { controller } = this.#options
    const brokerId = peerIdentity(connection).nodeId
    const isSuspect =
      this.#refused.get(brokerId) === connection || lacksPosition(controller.lineage, applied ?? null)
    return isSuspect ? this.#refuse(brokerId, connection) : handle()
  }

  async #refuse(brokerId: NodeId, connection: Connection): Promise<never> {
    const { nodeId, controller, driver } = this.#options
    if (controller.activeTerm === null) throw controller.notControllerError()
    if (this.#refused.get(brokerId) !== connection) {
      // A deposed controller lacks the entries of its successor too.
      await driver.readBarrier(COMMAND_TIMEOUT_MS)
      this.#refused.set(brokerId, connection)
    }
    throw new VltavaError(
      'INCONSISTENT_CLUSTER_ID',
      `${conflictMessage(brokerId, nodeId)}. ${this.#adviceFor(brokerId)}`,
    )
  }
}
