// Refuses brokers that have applied metadata which this controller's log lacks, as happens when a controller starts on an old copy of its
// disk (ADR 93). A broker's requests name the last entry that it has applied, and this file looks that entry up in the controller's
// lineage, a summary of its log. A broker that followed the older history would delete or truncate logs because of assignments and leaders
// that were replaced long ago.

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
  /** The connection on which each broker was refused. A broker that connects again is checked anew. */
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
   * Runs the handler of a broker's request, unless this controller lacks `applied`, the last entry that the broker has applied. Once a
   * request was refused, so is every later request on its connection, including those without `applied`.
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
      // A deposed controller also lacks entries, those of its successor. So confirm first that this node still leads.
      await driver.readBarrier(COMMAND_TIMEOUT_MS)
      this.#refused.set(brokerId, connection)
    }
    throw new VltavaError(
      'INCONSISTENT_CLUSTER_ID',
      `${conflictMessage(brokerId, nodeId)}. ${this.#adviceFor(brokerId)}`,
    )
  }
}
