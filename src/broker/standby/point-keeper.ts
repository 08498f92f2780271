// Moves a standby's point forward (ADR 111). A *standby* is a node, usually in another region, that copies every partition and the metadata
// without being a replica. A *cut* is one end offset for each partition, chosen so that no transaction is split. The *point* is the latest
// cut whose records the standby has on its disk, and a recovery there takes the logs back to it.
//
// The keeper requests a cut from an ordinary broker, waits until the logs and the metadata on this disk have reached the cut, and stores it
// as the new point. Only one cut is pursued at a time, or a standby that lags would never reach any.
//
// `PointGuard` stores the point, and keeps the records that it needs on the disk. An obstacle is the reason why the point does not advance,
// which operators see in the standby's status.

import { NEVER, type TaskLoop, type TaskRun } from '../../base/async/task-scope.ts'
import {
  isBrokerActive,
  isStandbyNode,
  ordinaryBrokers,
  partitionOf,
} from '../../core/metadata/cluster-image.ts'
import { isHeldByPoint } from '../../core/replication/deletion-limits.ts'
import { checkPoint, type PointCheck } from '../../core/replication/log-position.ts'
import { takeStandbyCut } from '../../formats/protocol/peer/backups.ts'
import { isOperatorFixable } from '../../io/storage/files/file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionKey } from '../../model/ids.ts'
import { newBackupToken } from '../../model/object-storage/backup-state.ts'
import type { PartitionPoint, StandbyCut } from '../../model/standby/standby-point.ts'
import { STANDBY_OBSTACLE_MAX_CHARACTERS, type StandbyReport } from '../../model/standby/standby-status.ts'
import { NO_RESPONSE_ERRORS } from '../cluster/peer-prober.ts'
import type { NextPoint } from '../common/point-guard.ts'
import { PEER_TIMEOUT } from '../cut/cut-feature.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { Partition } from '../partition/partition.ts'

const CHECK_INTERVAL_MS = 50
/** After this long a wait counts as an obstacle, and is checked less often. */
const PATIENCE_MS = 1_000
const RETRY_MS = 500
/** The least time between the starts of two points that are asked for early. Transactions cannot end during a cut, so they need the gap. */
const EARLY_INTERVAL_MS = 100
const EARLY_CHECK_INTERVAL_MS = 10

const IN_CONFLICT: PointCheck = {
  state: 'impossible',
  reason: 'has committed records on the standby that its leader lacks. See `vltava cluster health`',
}

export class PointKeeper {
  readonly #context: FeatureContext
  readonly #loop: TaskLoop
  /** The time of the point, by the monotonic clock. Only a point from before a restart depends on the wall clock. */
  #pointAtMs: number
  #obstacle: string | null = null
  #wasStandby: boolean | null = null
  #hasHadPoint: boolean
  /** The latest attempt to advance the point. Attempts are numbered from 1. */
  #attempt = { number: 0, startedAtMs: Number.NEGATIVE_INFINITY }
  #storedAttempt = 0
  /** The requests for a cut that got no response. Each moves on to the next broker, because one can run and yet take no connections. */
  #unansweredCount = 0

  constructor(context: FeatureContext) {
    const { pointGuard, tasks, environment } = context
    const { clock } = environment
    this.#context = context
    this.#pointAtMs = clock.monotonicMs() - Math.max(0, clock.wallMs() - (pointGuard.pointAtMs ?? 0))
    this.#hasHadPoint = pointGuard.pointAtMs !== null
    this.#loop = tasks.whenWoken({ name: 'standby-point', onError: 'fatal' }, (run) => this.#run(run))
    pointGuard.onRemoved = () => {
      this.#onPointMoved()
      context.heartbeatNow()
      this.#loop.wake()
    }
  }

  /** undefined unless this broker is a standby. */
  get report(): StandbyReport | undefined {
    const { pointGuard, environment } = this.#context
    if (!this.#isStandby) return undefined
    const ageMs = Math.ceil(environment.clock.monotonicMs() - this.#pointAtMs)
    return {
      pointAgeMs: pointGuard.pointAtMs === null ? null : ageMs,
      obstacle: this.#obstacle?.slice(0, STANDBY_OBSTACLE_MAX_CHARACTERS) ?? null,
    }
  }

  /** Whether this broker is a standby that has had no point yet, and so is still making its first copy. */
  get isFirstCopy(): boolean {
    return !this.#hasHadPoint && this.#isStandby
  }

  /**
   * Begins the next attempt ahead of its time. Resolves to null once no recovery can go back to before this call, and to the obstacle if
   * that takes longer than `timeoutMs`. A standby without a point has nothing to go back to.
   */
  async advanceEarly(timeoutMs: number): Promise<string | null> {
    const { pointGuard, tasks, environment } = this.#context
    const deadlineMs = environment.clock.monotonicMs() + timeoutMs
    // The attempt in progress may have an older cut.
    const { number, startedAtMs } = this.#attempt
    while (this.#storedAttempt <= number && this.#isStandby && pointGuard.pointAtMs !== null) {
      const nowMs = environment.clock.monotonicMs()
      if (tasks.isStopped || nowMs >= deadlineMs) return this.report!.obstacle ?? 'It is still copying.'
      if (this.#attempt.number === number && nowMs >= startedAtMs + EARLY_INTERVAL_MS) this.#loop.wake()
      await tasks.sleep(EARLY_CHECK_INTERVAL_MS)
    }
    return null
  }

  onImage(): void {
    if (this.#wasStandby === this.#isStandby) return
    this.#wasStandby = this.#isStandby
    if (this.#isStandby || this.#context.pointGuard.pointAtMs !== null) this.#loop.wake()
  }

  get #isStandby(): boolean {
    return isStandbyNode(this.#context.image(), this.#context.nodeId)
  }

  /** Makes one attempt to advance the point. Resolves to the delay before the next one. */
  async #run(run: TaskRun): Promise<number> {
    const { pointGuard, settings, environment } = this.#context
    const intervalMs = settings.standbyPointIntervalMs
    const startedAtMs = environment.clock.monotonicMs()
    this.#attempt = { number: this.#attempt.number + 1, startedAtMs }
    try {
      if (!this.#isStandby) {
        await pointGuard.remove('this node is no longer a standby')
        return NEVER
      }
      // From `beginNext` to `endNext`, the guard also keeps the records that the coming cut may need.
      await this.#advance(pointGuard.beginNext())
      this.#storedAttempt = this.#attempt.number
      this.#obstacle = null
      return Math.max(0, startedAtMs + intervalMs - environment.clock.monotonicMs())
    } catch (error) {
      if (!(error instanceof VltavaError) && !isOperatorFixable(error)) throw error
      // The age of the point shows whether this lasts, so it is no failure of the task.
      run.skip()
      this.#obstacle = (error as Error).message
      return Math.min(RETRY_MS, intervalMs)
    } finally {
      pointGuard.endNext()
      this.#onPointMoved()
    }
  }

  async #advance(next: NextPoint): Promise<void> {
    const { pointGuard, environment, controllerImage, heartbeatNow } = this.#context
    const { clock } = environment
    if (controllerImage() === null)
      throw obstacle(
        'The standby has no controller, and so no copy of the metadata. Give it the role controller, and add the standby itself to its controller.quorum.voters (--peers).',
      )
    await this.#freeDiskIfFull()
    const requested = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
    const { cut, delayMs } = await this.#requestCut()
    // This puts every partition of the cut into `next.awaited`. The guard puts one back if its log loses records of the cut.
    next.setCut(cut)
    const point = {
      atMs: Math.max(0, Math.floor(requested.wallMs + delayMs)),
      metadataOffset: cut.metadataOffset,
    }
    // `store` resolves to false if a log has lost records of the cut meanwhile, or was repaired.
    do await this.#waitFor(next, cut)
    while (!(await pointGuard.store(next, point)))
    const isFirst = !this.#hasHadPoint
    this.#hasHadPoint = true
    this.#pointAtMs = requested.monotonicMs + delayMs
    if (isFirst) environment.log.info('standby-point-stored', { partitions: cut.partitions.length })
    heartbeatNow()
  }

  /** Polls an active ordinary broker for a cut. The cut began at least `delayMs` after the first request. */
  async #requestCut(): Promise<{ readonly cut: StandbyCut; readonly delayMs: number }> {
    const { peers, image, environment } = this.#context
    const ids = ordinaryBrokers(image()).flatMap((one) => (isBrokerActive(one) ? one.brokerId : []))
    const brokerId = ids.sort((a, b) => a - b)[this.#unansweredCount % ids.length]
    if (brokerId === undefined) throw obstacle("The standby's metadata shows no running ordinary broker.")
    const request = { cutId: newBackupToken(environment.random) }
    for (;;) {
      const { body } = await peers
        .toBroker(brokerId, takeStandbyCut, request, PEER_TIMEOUT)
        .catch((error: unknown) => {
          if (!(error instanceof VltavaError)) throw error
          if (NO_RESPONSE_ERRORS.has(error.code)) this.#unansweredCount++
          throw obstacle(`Broker ${brokerId} gave no cut: ${error.message}`)
        })
      // A null `delayMs` means that the cut is not ready. The same `cutId` asks for it again.
      if (body.delayMs !== null) return { cut: body, delayMs: body.delayMs }
      this.#obstacle = `Broker ${brokerId} is still taking a cut.`
    }
  }

  async #waitFor(next: NextPoint, cut: StandbyCut): Promise<void> {
    const { tasks, environment } = this.#context
    const sinceMs = environment.clock.monotonicMs()
    for (;;) {
      if (tasks.isStopped || !this.#isStandby) throw obstacle('The standby is stopping.')
      if (next.isVoid) throw obstacle('A corrupt log was repaired.')
      const reason = await this.#findAwaited(next, cut)
      if (reason === null) return
      const isSlow = environment.clock.monotonicMs() - sinceMs >= PATIENCE_MS
      if (isSlow) this.#obstacle = reason
      await this.#freeDiskIfFull()
      await tasks.sleep(isSlow ? RETRY_MS : CHECK_INTERVAL_MS)
    }
  }

  /**
   * Returns what the cut still waits for, or null once it is reached. Each log is ticked off as soon as it has reached the cut, because its
   * leader may compact beyond the cut while the other logs catch up.
   */
  async #findAwaited(next: NextPoint, { metadataOffset }: StandbyCut): Promise<string | null> {
    const { image, registry, controllerImage } = this.#context
    if (Math.min(image().metadataOffset, controllerImage()!.metadataOffset) < metadataOffset)
      return 'The standby has not received the latest metadata.'
    let reason: string | null = null
    const flushes: Promise<void>[] = []
    for (const key of next.awaited) {
      const point = next.partitions!.get(key)!
      const check = this.#check(key, point)
      if (check.state === 'reached') {
        next.awaited.delete(key)
        continue
      }
      if (check.state === 'unflushed')
        flushes.push(
          registry
            .find(key)!
            .log.flush()
            .catch(() => {}),
        )
      const name = `Partition ${point.partition} of ${image().topics.get(point.topicId)!.name}`
      if (check.state === 'impossible') throw obstacle(`${name} ${check.reason}.`)
      reason ??= `${name} ${'reason' in check ? check.reason : 'is not fsynced on the standby'}.`
    }
    await Promise.all(flushes)
    return reason
  }

  /** Whether one log has reached the cut. A deleted partition counts as reached. */
  #check(key: PartitionKey, point: PartitionPoint): PointCheck {
    const { image, registry } = this.#context
    const assigned = partitionOf(image(), point)
    if (assigned === null) return { state: 'reached' }
    const hosted = registry.find(key)
    if (hosted === null) return { state: 'waiting', reason: 'has no usable log on the standby yet' }
    if (registry.conflicts.refusals.has(key)) return IN_CONFLICT
    const { log, follower } = hosted
    // The right end offset is not enough: the leader must also have found that this log matches its own. It could compare only the records
    // from its log start on, which is `comparedFromOffset`.
    const isCompared = follower?.stateMachine.matchesLeader === true && !follower.stateMachine.isTruncating
    return checkPoint(point, {
      leaderEpoch: assigned.leaderEpoch,
      comparedFromOffset: isCompared ? follower.logChanges.comparedFromOffset : null,
      localLogStartOffset: log.localLogStartOffset,
      logEndOffset: log.logEndOffset,
      flushedOffset: log.flushedOffset,
      epochs: log.epochs,
      compactedBelow: log.compaction.compactedBelow,
      isDamaged: log.health.corruptRanges.length > 0 || log.hasGap,
    })
  }

  /**
   * Throws if the disk is full. It first gives up a point that keeps deleted records on the disk: a full disk takes no new records, so that
   * point would never be replaced.
   */
  async #freeDiskIfFull(): Promise<void> {
    const { directory, registry, pointGuard } = this.#context
    if (directory.readOnlyReason === null) return
    // Without the point, a log could drop the records that its leader has deleted (`hasDeletedRecords`), and the committed ones that the
    // object store has (below `objectsEndOffset`).
    const isHeld = ({ key, log, follower, highWatermark }: Partition): boolean => {
      const hasDeletedRecords = follower?.logChanges.hasDeletedRecords === true
      const objectsEndOffset = log.remoteRange?.endOffset ?? 0
      return isHeldByPoint({ hasDeletedRecords, objectsEndOffset, highWatermark }, pointGuard.limitsOf(key))
    }
    // `hasCopies` says that the guard has saved the point's records of a log in a copy, before that log had to discard them.
    if (pointGuard.hasCopies || [...registry.hostedPartitions].some(isHeld))
      await pointGuard.remove('the disk is full of records that only the point needs')
    throw obstacle("The standby's disk is full.")
  }

  /** Lets each partition delete the records that it has kept only for the previous point. */
  #onPointMoved(): void {
    for (const partition of this.#context.registry.hostedPartitions) partition.pointMoved()
  }
}

function obstacle(detail: string): VltavaError {
  return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
}
