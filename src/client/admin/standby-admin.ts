import { changeStandby, describeStandbys } from '../../formats/protocol/standby.ts'
import type { NodeId } from '../../model/ids.ts'
import type { StandbyStatus } from '../../model/standby/standby-status.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { CONTROLLER } from '../cluster/routes.ts'
import { requireNonNegativeInteger, requireObject } from '../common/options.ts'
import { startCall } from './admin-call.ts'
import type { TimeoutOptions } from './admin-options.ts'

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
  async list(options: TimeoutOptions = {}): Promise<readonly StandbyStatus[]> {
    const call = startCall(this.#context, options, 'standbys.list')
    return (await call.send(describeStandbys, {}, CONTROLLER)).standbys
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
