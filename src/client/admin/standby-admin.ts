import { changeStandby, describeStandbys } from '../../formats/protocol/standby.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { CONTROLLER } from '../cluster/routes.ts'
import { requireNonNegativeInteger, requireObject } from '../common/options.ts'
import { startCall } from './admin-call.ts'
import type { TimeoutOptions } from './admin-options.ts'
import { staleFlag } from './metadata-freshness.ts'

/** A standby, and what a recovery on it would lose. */
export interface StandbyDescription {
  /** The node id of the standby. */
  readonly nodeId: NodeId
  /** `not-started`: the node has never registered. `silent`: it is down, cut off or still starting. */
  readonly state: 'not-started' | 'running' | 'silent'
  /** The time since the standby's last report; 0 if it responded itself. null if no report is known, as after a change of controller. */
  readonly reportAgeMs: number | null
  /**
   * A recovery on the standby keeps everything that was acknowledged this long ago. It grows while the standby is silent. null if
   * the standby has no consistent point, or if `reportAgeMs` is null.
   */
  readonly pointAgeMs: number | null
  /** What held up the next point at the last report; null if nothing did. */
  readonly obstacle: string | null
  /** Present only if a standby responded that reaches no active controller. It knows its own point, and nothing about the others. */
  readonly isStale?: true
}

/** The options of the methods that change one standby. */
export interface StandbyOptions extends TimeoutOptions {
  /** The node id of the standby. */
  readonly nodeId: NodeId
}

/** Manages standbys: `client.admin.standbys`. */
export class StandbyAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Makes a node a standby. Call it before the node first starts. */
  add(options: StandbyOptions): Promise<void> {
    return this.#change('add', options)
  }

  /** Removes a stopped standby. */
  remove(options: StandbyOptions): Promise<void> {
    return this.#change('remove', options)
  }

  /** Makes a running standby an ordinary node, with a vote and a replica of every partition. */
  promote(options: StandbyOptions): Promise<void> {
    return this.#change('promote', options)
  }

  /** Lists the standbys with the age of their consistent points. */
  async list(options: TimeoutOptions = {}): Promise<readonly StandbyDescription[]> {
    const call = startCall(this.#context, options, 'standbys.list')
    const response = await call.send(describeStandbys, {}, CONTROLLER)
    return response.standbys.map((standby) => ({ ...standby, ...staleFlag(response) }))
  }

  async #change(change: 'add' | 'remove' | 'promote', options: StandbyOptions): Promise<void> {
    const method = `standbys.${change}`
    const { nodeId, ...rest } = requireObject(options, method)
    requireNonNegativeInteger(nodeId, `${method}: the node`)
    await startCall(this.#context, rest, method).run(
      (call) => call.send(changeStandby, { nodeId, change }, CONTROLLER),
      change === 'add' ? undefined : 'INVALID_REQUEST',
    )
  }
}
