import { deferred } from '../../base/async/promises.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { changeStandby, describeStandbys } from '../../formats/protocol/cluster-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { STANDBYS_MAX } from '../../model/limits.ts'
import { type Call, CONTROLLER, toBroker } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { requireNonNegativeInteger, requireObject, showValue } from '../common/options.ts'
import { attemptWithin, startCall, type TimeoutOptions } from './admin-call.ts'
import { staleFlag } from './metadata-freshness.ts'

/**
 * How long `list` waits for the controller before it also asks the standbys directly. After the loss of a region, each of its brokers would
 * otherwise cost a timeout first.
 */
const CONTROLLER_WAIT_MS = 1_000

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
  /** What held up the next point at the last report; null if nothing did. Its text needs `describe-configs` on the cluster. */
  readonly obstacle: string | null
  /** Present only if a standby responded that reaches no active controller. It knows its own point, and nothing about the others. */
  readonly isStale?: true
}

/** The options of the methods that change one standby. */
export interface StandbyOptions extends TimeoutOptions {
  /** The node id of the standby. */
  readonly nodeId: NodeId
}

/** The options of `standbys.add` for several nodes. */
export interface AddStandbysOptions extends TimeoutOptions {
  /** The node ids of the standbys; 1 to 8 different ones. */
  readonly nodeIds: readonly NodeId[]
}

/**
 * Manages standbys: `client.admin.standbys`. A standby keeps a copy of every partition, usually in another region. It never leads,
 * votes or delays a write.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await client.admin.standbys.add({ nodeId: 4 })
 * for (const { nodeId, state, pointAgeMs } of await client.admin.standbys.list())
 *   console.log(nodeId, state, pointAgeMs === null ? 'no known point' : `would lose ${pointAgeMs} ms`)
 * ```
 */
export class StandbyAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Makes a node a standby, or several. Call it before the node first starts. It does nothing for a node that is a standby already.
   * If one of the nodes is refused, none is added.
   * @throws VltavaError INVALID_REQUEST if the node has a vote or a synchronous replica; REASSIGNMENT_IN_PROGRESS, INVALID_ARGUMENT
   */
  async add(options: StandbyOptions | AddStandbysOptions): Promise<void> {
    const method = 'standbys.add'
    const given = requireObject(options, method)
    if (!('nodeIds' in given)) return await this.#change('add', given)
    const { nodeIds, ...rest } = given
    requireNodeIds(nodeIds, STANDBYS_MAX, method)
    await startCall(this.#context, rest, method).run((call) =>
      call.send(
        changeStandby,
        { nodeId: nodeIds[0]!, change: 'add', otherNodeIds: nodeIds.slice(1) },
        CONTROLLER,
      ),
    )
  }

  /**
   * Removes a standby that has stopped, or has never started.
   * @throws VltavaError INVALID_REQUEST while it runs, or if it is no standby (not `definite` if an attempt of this call may have
   * removed it); INVALID_ARGUMENT
   */
  remove(options: StandbyOptions): Promise<void> {
    return this.#change('remove', options)
  }

  /**
   * Makes a running standby an ordinary node, with a replica of every partition. It gets a vote like any new controller. Returns
   * once the reassignments have started. When the node has caught up, writes wait for it.
   * @throws VltavaError INVALID_REQUEST if it does not run, or is no standby (not `definite` if an attempt of this call may have
   * promoted it); INVALID_ARGUMENT
   */
  promote(options: StandbyOptions): Promise<void> {
    return this.#change('promote', options)
  }

  /**
   * Lists the standbys with the age of their consistent points, sorted by id. If no active controller responds within 2 s, a
   * standby that this client reaches describes itself.
   * @throws VltavaError REQUEST_TIMED_OUT or a connection error if neither responds; INVALID_ARGUMENT
   */
  async list(options: TimeoutOptions = {}): Promise<readonly StandbyDescription[]> {
    const call = startCall(this.#context, options, 'standbys.list')
    // Let the limit outlast the request, whose own error says more than a timeout. Its last attempt to connect can end after its deadline.
    const limitMs = call.remainingMs + this.#context.settings.connectTimeoutMs
    const response = await attemptWithin(call, limitMs, (part) => {
      const viaController = part.send(describeStandbys, {}, CONTROLLER)
      return Promise.race([viaController, askStandbys(part).catch(() => viaController)])
    })
    if (response instanceof VltavaError) throw response
    return response.standbys.map((standby) => ({ ...standby, ...staleFlag(response) }))
  }

  async #change(change: 'add' | 'remove' | 'promote', options: StandbyOptions): Promise<void> {
    const method = `standbys.${change}`
    const { nodeId, ...rest } = requireObject(options, method)
    requireNonNegativeInteger(nodeId, `${method}: the node`)
    await startCall(this.#context, rest, method).run(
      (call) => call.send(changeStandby, { nodeId, change }, CONTROLLER),
      // The controller refuses a repeated `remove` or `promote` with this error, so it may mean that an unanswered attempt has succeeded.
      change === 'add' ? undefined : 'INVALID_REQUEST',
    )
  }
}

export function requireNodeIds(nodeIds: readonly NodeId[], countMax: number, method: string): void {
  const invalid = (problem: string): VltavaError =>
    new VltavaError('INVALID_ARGUMENT', `${method}: ${problem}.`)
  if (!Array.isArray(nodeIds)) throw invalid(`nodeIds must be a list of node ids, got ${showValue(nodeIds)}`)
  if (nodeIds.length === 0 || nodeIds.length > countMax)
    throw invalid(`name 1 to ${countMax} nodes, got ${nodeIds.length}`)
  for (const [i, nodeId] of nodeIds.entries()) {
    requireNonNegativeInteger(nodeId, `${method}: each node`)
    if (nodeIds.indexOf(nodeId) !== i) throw invalid(`node ${nodeId} is named twice; name each node once`)
  }
}

/** Gives the controller `CONTROLLER_WAIT_MS` to respond, and then resolves to the first response of a node that may be a standby. */
async function askStandbys(call: Call): Promise<ResponseOf<typeof describeStandbys>> {
  const { anyBroker, environment } = call.context
  const { promise, resolve } = deferred<void>()
  const timer = environment.clock.setTimer(CONTROLLER_WAIT_MS, resolve)
  await call.abort.step(
    () => promise,
    () => timer.cancel(),
  )
  // Before any metadata, each bootstrap server may be a standby.
  const standbys = call.view.clusterId === null ? anyBroker.bootstrapServers : call.view.standbys
  return await Promise.any(standbys.map((one) => call.send(describeStandbys, {}, toBroker(one))))
}
