// The course of a run with standbys: faults, the loss of a region, the recovery, and the way back.
//
// - FRESH-POINT: once the faults have ended, every standby gets a new point
import type { Admin } from '../../../src/client/admin/admin.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { NodeId, PartitionKey } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import { describeRefusal, LIMIT, settle } from '../operations/operations-context.ts'
import { BitFlips } from '../run/bit-flips.ts'
import { sleep } from '../run/operator.ts'
import type { Application } from './application.ts'
import type { ClusterHistory } from './cluster-history.ts'
import { joinRecovery, recoverStandby } from './offline-commands.ts'
import type { Regions } from './regions.ts'
import { CLIENT_OPTIONS, type StandbyContext } from './standby-context.ts'
import { OUTPUTS, TABLE } from './standby-plan.ts'

const STATUS_EVERY_MS = 250
/** Leaders do not wait for a standby, so it gets no point while they delete or compact records faster than it copies them. */
const POINT_UNDER_LOAD_MAX_MS = 6_000
const TAKE_OVER_AFTER_MS = 15_000

export interface OperatorOptions extends StandbyContext {
  readonly regions: Regions
  readonly history: ClusterHistory
  readonly application: Application
}

export class Operator {
  readonly #options: OperatorOptions
  readonly #admin: Admin

  constructor(options: OperatorOptions) {
    this.#options = options
    this.#admin = options.world.cluster.client({ name: 'operator', options: CLIENT_OPTIONS }).client.admin
  }

  async run(): Promise<void> {
    const { plan, regions, application, random, onMark, onFailure } = this.#options
    const [ordinary, standbys] = [
      this.#allIds.slice(0, plan.ordinaryNodes),
      this.#allIds.slice(plan.ordinaryNodes),
    ]
    for (const id of ordinary) regions.start(id, ordinary)
    await application.prepare()
    application.start()
    if (plan.addsStandbysUnderLoad) await this.#injectFaults(2_500)
    for (const id of standbys) await this.#addStandby(id)
    for (const id of standbys) regions.start(id, ordinary)
    this.#watchStatus().catch(onFailure)
    if (plan.addsStandbysUnderLoad) onMark('standby added under load')
    else await this.#untilFreshPoints()
    const recoveryId = await this.#failOver()
    if (recoveryId === null) return
    if (plan.ending !== 'gone') await this.#bringBack(recoveryId)
    else if (randomChance(random, 30)) await this.#injectFaults(1_500)
    if (plan.ending === 'promoted') await this.#promote()
    const movesBack = plan.ending === 'moved back' || plan.ending === 'back twice'
    if (movesBack) await this.#moveTo(ordinary)
    if (plan.ending === 'second failover' || plan.ending === 'back twice') {
      const secondId = await this.#failOver()
      if (secondId === null) return
      onMark('second failover')
      if (movesBack || randomChance(random, 60)) await this.#bringBack(secondId)
      if (movesBack) await this.#moveTo(ordinary)
    }
    await application.finish(() => this.#takeOverStoreIfAdvised())
    await this.#checkReplicas()
  }

  get #allIds(): readonly NodeId[] {
    return this.#options.world.cluster.nodes.map(({ id }) => id)
  }

  /** Resolves to the recovery id, or to null if no standby has a point. */
  async #failOver(): Promise<string | null> {
    const { plan, regions, history, application, clock, random, onMark } = this.#options
    await this.#injectFaults(4_000)
    if (plan.flipsBits) await this.#flipBits()
    const hasPoint = [...regions.standbys].some((id) => regions.pointAtMs(id) !== null)
    if (randomChance(random, hasPoint ? 30 : 90)) await this.#untilFreshPoints()
    regions.beginCuts()
    await sleep(clock, random.below(2_000))
    const standbys = shuffled(random, [...regions.standbys])
    if (plan.deletesAfterPoint) await application.deleteOldest()
    await this.#loseRegion()
    for (const id of standbys) {
      const report = await recoverStandby(this.#options, regions.node(id))
      if (report === null) {
        onMark('standby without a point')
        continue
      }
      if (report.standby?.losses.some(({ unusedObjectsEnd }) => unusedObjectsEnd !== null))
        onMark('objects beyond the point')
      if (randomChance(random, 30)) regions.node(id).losePower()
      history.rewindTo(regions.node(id).disk.fileSystem, report, regions.reportedPointAtMs(id))
      application.checkRecovered(regions.reportedPointAtMs(id))
      regions.standbys.clear()
      regions.members.add(id)
      await application.untilResumed()
      onMark('standby recovered')
      return report.recoveryId
    }
    return null
  }

  /** The nodes die at different moments. The standbys are stopped for the recovery, or die too. */
  async #loseRegion(): Promise<void> {
    const { world, regions, clock, random } = this.#options
    const spreadMs = randomElement(random, [1, 100, 1_500])
    // After a power loss, clients need seconds to give up on their connections.
    const how = randomElement(random, ['kill', 'kill', 'losePower'] as const)
    const lose = async (id: NodeId): Promise<void> => {
      await sleep(clock, random.below(spreadMs))
      await regions.end(id, how)
    }
    world.log('the region is lost')
    await Promise.all(regions.ordinary.map(lose))
    await sleep(clock, random.below(300))
    await Promise.all(
      [...regions.standbys].map((id) =>
        regions.end(id, randomElement(random, ['kill', 'losePower', 'stop'])),
      ),
    )
    regions.endFaults()
  }

  async #bringBack(recoveryId: string): Promise<void> {
    const { regions, random, onMark } = this.#options
    const lost = this.#allIds.filter((id) => !regions.members.has(id))
    for (const id of lost) await this.#addStandby(id)
    await Promise.all(lost.map((id) => this.#restartOld(id, recoveryId)))
    if (randomChance(random, 50)) await this.#injectFaults(1_500)
    await this.#untilFreshPoints()
    onMark('lost nodes returned as standbys')
  }

  /** Faults wait until the node has rejoined, because old nodes that reach no recovered one serve their old history. */
  async #restartOld(id: NodeId, recoveryId: string): Promise<void> {
    const { regions, random, onMark } = this.#options
    const node = regions.node(id)
    if (!regions.knowsAllNodes(id) || randomChance(random, 25)) {
      await joinRecovery(this.#options, node, recoveryId)
      regions.start(id, this.#allIds)
      return
    }
    regions.members.add(id)
    await settle(this.#options, 'LIVENESS', () =>
      node.server?.broker?.image.recovery?.recoveryId === recoveryId ? null : `node ${id} has not rejoined`,
    )
    onMark('old node rejoined by itself')
  }

  /** The first attempt may be interrupted, and may meet faults. */
  async #moveTo(nodeIds: readonly NodeId[]): Promise<void> {
    const { world, regions, application, clock, random, onMark } = this.#options
    const former = regions.ordinary
    const move = (signal?: AbortSignal): Promise<unknown> =>
      this.#admin.cluster.moveTo({ nodeIds, ...LIMIT, ...(signal && { signal }) })
    for (const id of nodeIds) regions.standbys.delete(id)
    if (randomChance(random, 60)) {
      const interruption = new AbortController()
      const attempt = move(interruption.signal).catch((error: unknown) => {
        world.log(`move: ${describeRefusal(error)}`)
        onMark('move interrupted')
      })
      await (randomChance(random, 60) ? this.#injectFaults(2_000) : sleep(clock, random.below(1_500)))
      interruption.abort()
      await attempt
    }
    // The move ends when the former nodes have a point.
    const pause = clock.setTimer(POINT_UNDER_LOAD_MAX_MS, () => {
      application.isPaused = true
    })
    await settle(this.#options, 'LIVENESS', () => move().then(() => null))
    pause.cancel()
    application.isPaused = false
    await settle(this.#options, 'LIVENESS', () => {
      const late = former.find((id) => regions.node(id).server?.controller?.isVoter !== false)
      return late === undefined ? null : `node ${late} still votes`
    })
    for (const id of former) regions.standbys.add(id)
    onMark('moved back')
  }

  async #promote(): Promise<void> {
    const { regions, random, onMark } = this.#options
    for (const nodeId of shuffled(random, [...regions.standbys]).slice(0, 2)) {
      regions.standbys.delete(nodeId)
      await settle(this.#options, 'LIVENESS', async () => {
        const standbys = await this.#admin.standbys.list(LIMIT)
        if (standbys.some((one) => one.nodeId === nodeId))
          await this.#admin.standbys.promote({ nodeId, ...LIMIT })
        return null
      })
    }
    await this.#injectFaults(1_500)
    onMark('standby promoted')
  }

  async #addStandby(nodeId: NodeId): Promise<void> {
    await settle(this.#options, 'LIVENESS', () =>
      this.#admin.standbys.add({ nodeId, ...LIMIT }).then(() => null),
    )
    this.#options.regions.standbys.add(nodeId)
  }

  async #injectFaults(maxMs: number): Promise<void> {
    const { regions, clock, random } = this.#options
    regions.beginFaults()
    await sleep(clock, randomIntBetween(random, maxMs / 4, maxMs))
    regions.endFaults()
  }

  async #flipBits(): Promise<void> {
    const { world, regions, history, random, onMark } = this.#options
    const standby = regions.node(randomElement(random, [...regions.standbys]))
    const flips = new BitFlips({
      cluster: { nodes: [standby] },
      newestMetadata: () => standby.server?.broker?.image ?? null,
      committedEnd: (key) => history.endOffsetOf(key as PartitionKey),
      logStartOf: () => 0,
      // The standby may keep records of the other topics that their leaders have deleted.
      isKeptByAnother: (topic) => topic === TABLE || topic === OUTPUTS,
      ...{ random, cpu: createNodeCpu(), onTrace: (line) => world.log(line) },
    })
    if (!flips.strike(standby)) return
    onMark('fault bit-flip')
    await settle(this.#options, 'STO-05', () =>
      standby.isReady && flips.left.length === 0 ? null : `flipped bits stay: ${flips.left.join()}`,
    )
  }

  async #untilFreshPoints(): Promise<void> {
    const { world, regions, application, onMark } = this.#options
    const sinceMs = world.kernel.nowMs
    await settle(this.#options, 'FRESH-POINT', async () => {
      application.isPaused = world.kernel.nowMs - sinceMs > POINT_UNDER_LOAD_MAX_MS
      const id = [...regions.standbys].find((one) => regions.reportedPointAtMs(one) < sinceMs)
      if (id === undefined) return null
      if (world.kernel.nowMs - sinceMs > TAKE_OVER_AFTER_MS) await this.#takeOverStoreIfAdvised()
      return `standby ${id} has no new point: ${regions.node(id).server?.broker?.standby.keeper.report?.obstacle}`
    })
    onMark(application.isPaused ? 'new point after a pause of the load' : 'new point under load')
    application.isPaused = false
  }

  /** The lost region may have replaced manifests after the point. Only the owner of the store rebuilds those that a standby or a reader needs. */
  async #takeOverStoreIfAdvised(): Promise<void> {
    const { problems } = await this.#admin.cluster.health(LIMIT)
    if (problems.some(({ code }) => code === 'object-store-not-owned'))
      await this.#admin.store.takeOver(LIMIT)
  }

  /** An age counts from the request, since the response may be old when it arrives. */
  async #watchStatus(): Promise<void> {
    const { world, regions, clock } = this.#options
    while (!clock.isHalted) {
      await sleep(clock, STATUS_EVERY_MS)
      if (regions.standbys.size === 0) continue
      const askedAtMs = world.kernel.nowMs
      const statuses = await this.#admin.standbys.list(LIMIT).catch((error: unknown) => {
        world.log(`status: ${describeRefusal(error)}`)
        return []
      })
      for (const { nodeId, pointAgeMs } of statuses) {
        if (pointAgeMs === null) continue
        world.log(`status: standby ${nodeId} has the point ${askedAtMs - pointAgeMs}`)
        regions.notePoint(nodeId, askedAtMs - pointAgeMs)
      }
    }
  }

  async #checkReplicas(): Promise<void> {
    const { world, regions, history } = this.#options
    await settle(this.#options, 'SBY-15', () => {
      const nodes = world.cluster.runningNodes()
      const why = nodes.length < regions.members.size ? 'a node is down' : history.whyNotLevel(nodes)
      if (why === null) history.checkReplicas(nodes)
      return why
    })
  }
}
