// Completes the reassignments that could delete the last intact copy of a record (ADR 94). A replica in the ISR may be corrupt without
// knowing it. So such a reassignment stays in progress, with all its replicas, until the active controller has run this check:
// 1. A replica that stays (a kept replica) verifies its log, and reports where it starts and which ranges are damaged.
// 2. If it has damage, or a part of the log is in the object store, each replica that is to be removed looks for records that only it has.
// 3. If there are none, the controller commits the end of the reassignment. Otherwise it repeats the check after a pause.
//
// Nothing about a check is stored, so the next active controller checks again.

import { type Deferred, deferred } from '../base/async/promises.ts'
import { NEVER, type TaskLoop, type TaskRun, type TaskScope } from '../base/async/task-scope.ts'
import { settledWithin } from '../base/async/waiting.ts'
import { valuesWhere } from '../base/layered-map.ts'
import { RateLimitedLog } from '../base/log.ts'
import { type Backoff, backoffDelayMs } from '../base/pacing.ts'
import {
  type ClusterImage,
  isBrokerUnfenced,
  type PartitionImage,
  partitionOf,
  type TopicImage,
} from '../core/metadata/cluster-image.ts'
import {
  awaitsRemovalCheck,
  decideReplicaRemoval,
  isRemovalCheckCurrent,
} from '../core/metadata/decisions/decide-reassign.ts'
import { addingReplicas, removingReplicas } from '../core/metadata/reassignment.ts'
import {
  CONCURRENT_REMOVAL_CHECKS_MAX,
  findLastCopies,
  type KeptLog,
  verifyReplica,
} from '../formats/protocol/peer/replica-checks.ts'
import type { Connection } from '../io/net/connection.ts'
import { VltavaError } from '../model/errors.ts'
import { type NodeId, type PartitionKey, partitionKey, type TopicPartition } from '../model/ids.ts'
import { describeRanges, type OffsetRange } from '../model/object-storage/offset-ranges.ts'
import { untrustedRanges } from '../model/object-storage/remote-log.ts'
import type { QuorumContext } from './controller.ts'

const REQUEST_TIMEOUT = { timeoutMs: 10_000 } as const
const BACKOFF: Backoff = { baseMs: 100, maxMs: 30_000 }
/** The pause before `#scanMetadata` runs. That method reads all partitions, so one run should cover many changes of the metadata. */
const SCAN_PAUSE_MS = 50

/** A partition whose reassignment waits only for the check. */
interface Removal {
  readonly target: TopicPartition
  readonly topic: string
  readonly ended: Deferred<void>
  failureCount: number
  retryAtMs: number
  /** Why the check keeps failing; absent until it has failed twice. */
  reason?: string
}

/** One attempt at the check, with the metadata from its start. On a broker, requests with the same `checkId` wait for the same work. */
interface Check {
  readonly image: ClusterImage
  readonly request: TopicPartition & { readonly checkId: number }
}

export class ReplicaRemovals {
  readonly #context: QuorumContext
  readonly #tasks: TaskScope
  readonly #loop: TaskLoop
  readonly #warnings: RateLimitedLog
  readonly #running = new Set<PartitionKey>()
  #removals = new Map<PartitionKey, Removal>()

  constructor(context: QuorumContext) {
    this.#context = context
    this.#tasks = context.tasks.child()
    this.#warnings = new RateLimitedLog(context)
    this.#loop = this.#tasks.whenWoken({ name: 'replica-removals', onError: 'fatal' }, async () => {
      await this.#tasks.sleep(SCAN_PAUSE_MS)
      this.#scanMetadata()
      return this.#removals.size === 0 ? NEVER : BACKOFF.baseMs
    })
    // A new active controller publishes its first image just before it becomes active. The loop pauses first, so it sees the new role.
    context.controller.onImage(() => this.#loop.wake())
  }

  /** Resolves when none of the topics waits for a check, or after the timeout. */
  async whenChecked(topics: ReadonlySet<string>, timeoutMs: number): Promise<void> {
    this.#scanMetadata()
    const pending = [...this.#removals.values()].flatMap(({ topic, ended }) =>
      topics.has(topic) ? [ended.promise] : [],
    )
    if (pending.length > 0) await settledWithin(this.#context.clock, [Promise.all(pending)], timeoutMs)
  }

  /** Why the check keeps a reassignment from ending, in words that follow the partition's name; null if it does not. */
  obstacleOf({ topicId, partition }: TopicPartition): string | null {
    const reason = this.#removals.get(partitionKey(topicId, partition))?.reason
    return reason === undefined ? null : `keeps its old replicas for now: ${reason.replace(/\.$/, '')}`
  }

  stop(): void {
    this.#tasks.cancel()
    for (const { ended } of this.#removals.values()) ended.resolve()
  }

  /** Finds the partitions that wait for a check in the current metadata, and starts the checks that are due. */
  #scanMetadata(): void {
    const { image, activeTerm } = this.#context.controller
    const before = this.#removals
    this.#removals = new Map()
    const moving = activeTerm === null ? [] : valuesWhere(image.topics, hasReassignment)
    for (const { topicId, name: topic, partitions } of moving)
      for (const each of partitions) {
        if (!awaitsRemovalCheck(image, each)) continue
        const target = { topicId, partition: each.partition }
        const key = partitionKey(topicId, each.partition)
        this.#removals.set(
          key,
          before.get(key) ?? {
            target,
            topic,
            ended: deferred(),
            failureCount: 0,
            retryAtMs: Number.NEGATIVE_INFINITY,
          },
        )
      }
    for (const [key, { ended }] of before) if (!this.#removals.has(key)) ended.resolve()
    this.#startChecks()
  }

  #startChecks(): void {
    const nowMs = this.#context.clock.monotonicMs()
    for (const [key, removal] of this.#removals) {
      if (this.#tasks.isStopped || this.#running.size === CONCURRENT_REMOVAL_CHECKS_MAX) return
      if (this.#running.has(key) || nowMs < removal.retryAtMs) continue
      this.#running.add(key)
      this.#tasks.spawn({ name: 'replica-removal-check', onError: 'fatal' }, (run) =>
        this.#attempt(key, removal, run),
      )
    }
  }

  async #attempt(key: PartitionKey, removal: Removal, run: TaskRun): Promise<void> {
    const { clock } = this.#context
    const startedAtMs = clock.monotonicMs()
    const reason = await this.#checkAndRemove(removal.target).catch(reasonOf)
    if (reason === null) {
      if (this.#removals.get(key) === removal) this.#removals.delete(key)
      removal.ended.resolve()
    } else {
      run.recordFailure(new Error(`${removal.topic}/${removal.target.partition}: ${reason}`))
      // The pause is at least as long as the check took, so that large logs that keep failing do not crowd out the other checks.
      const nowMs = clock.monotonicMs()
      removal.retryAtMs =
        nowMs + Math.max(nowMs - startedAtMs, backoffDelayMs(BACKOFF, ++removal.failureCount))
      if (removal.failureCount > 1) {
        removal.reason = reason
        this.#warnings.warn('replica-removal-waits', { topic: removal.topic, ...removal.target, reason })
      }
    }
    this.#running.delete(key)
    this.#startChecks()
  }

  /** Resolves to the reason why the replicas stay; null if they no longer wait for a check. */
  async #checkAndRemove(target: TopicPartition): Promise<string | null> {
    const { controller, random } = this.#context
    const { image } = controller
    const partition = partitionOf(image, target)
    if (partition === null || !awaitsRemovalCheck(image, partition)) return null
    const check = { image, request: { ...target, checkId: random.u32() } }
    // All replicas of the target, with the new ones first.
    const kept = [...new Set([...addingReplicas(partition), ...partition.reassignment!.target])]
    const reasons: string[] = []
    // One kept replica that passes is enough, because the other kept replicas can be repaired from it.
    for (const brokerId of kept.filter((id) => partition.isr.includes(id))) {
      const reason = await this.#compareWith(brokerId, check).catch(reasonOf)
      if (reason === null) {
        const hasEnded = await controller.run((context) => decideReplicaRemoval(context, image, target))
        return hasEnded ? null : 'The replicas changed during the check.'
      }
      reasons.push(reason)
    }
    return reasons.join(' ')
  }

  /** Resolves to null if the kept replica and the object store have all that the removed replicas have; otherwise to the problem. */
  async #compareWith(keptId: NodeId, check: Check): Promise<string | null> {
    const { image, request } = check
    const partition = partitionOf(image, request)!
    // A new replica need not read its records again, because it verified them as it copied them.
    const readsRecords = !addingReplicas(partition).includes(keptId)
    const kept: KeptLog = await this.#poll(keptId, check, (connection) =>
      connection.request(verifyReplica, { ...request, readsRecords }, REQUEST_TIMEOUT),
    )
    // The range has a manifest if a part of the log is in the object store.
    if (kept.damaged.length === 0 && !partition.remoteLog?.range.manifest) return null
    for (const brokerId of removingReplicas(partition)) {
      const found = isBrokerUnfenced(image.brokers.get(brokerId))
        ? await this.#poll(brokerId, check, (connection) =>
            connection.request(findLastCopies, { ...request, kept }, REQUEST_TIMEOUT),
          )
        : null
      const lastCopies = found ?? knownLacks(partition, kept)
      if (lastCopies.length > 0)
        return `Broker ${brokerId} may have the last intact copy of offsets ${describeRanges(lastCopies)}; "vltava cluster health" says how to repair them.`
    }
    return null
  }

  /**
   * Repeats a request until the broker has its result. It throws if the broker has no connection, if the reassignment has changed, or if
   * one of its target brokers has restarted, which may then have another disk.
   */
  async #poll<Result>(
    brokerId: NodeId,
    { image, request }: Check,
    send: (connection: Connection) => Promise<{ readonly body: { readonly result: Result | null } }>,
  ): Promise<Result> {
    const { controller } = this.#context
    while (!this.#tasks.isStopped && isRemovalCheckCurrent(controller.image, image, request)) {
      const connection = controller.sessions?.connectionOf(image.brokers.get(brokerId)!.incarnationId)
      if (!connection) break
      const { result } = (await send(connection)).body
      if (result !== null) return result
    }
    throw new VltavaError('CONNECTION_LOST', `The check of broker ${brokerId} was interrupted.`)
  }
}

/**
 * The offsets that the kept replica is known to lack: its own damaged ranges, and the ranges with damaged objects in the store that begin
 * before its local log. A removed replica that cannot be asked may have the last copy of any of them.
 */
function knownLacks({ remoteLog }: PartitionImage, { localStartOffset, damaged }: KeptLog): OffsetRange[] {
  return [
    ...untrustedRanges(remoteLog?.damage).filter(({ startOffset }) => startOffset < localStartOffset),
    ...damaged,
  ]
}

function reasonOf(error: unknown): string {
  if (error instanceof VltavaError) return error.message
  throw error
}

function hasReassignment({ partitions }: TopicImage): boolean {
  return partitions.some(({ reassignment }) => reassignment !== null)
}
