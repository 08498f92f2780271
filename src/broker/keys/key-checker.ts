// An existing topic can get a key index only if each key is in the partition that its hash selects (ADR 102). This file scans the
// partitions of such a topic that this broker leads, one at a time, and reports the result to the controller.
//
// The check has two phases. While `scanning`, the leaders only read their logs. While `enforcing`, they also refuse misplaced keys, so the
// scan need only reach the offset at which that began. One misplaced record ends the check as `refused`.

import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import { valuesWhere } from '../../base/layered-map.ts'
import { findMisplacedKey } from '../../core/keys/index-batches.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { reportKeyCheck } from '../../formats/protocol/peer/keys.ts'
import { VltavaError } from '../../model/errors.ts'
import { type MetadataOffset, type Offset, partitionKey } from '../../model/ids.ts'
import {
  describeKeyCheck,
  isKeyCheckRunning,
  type KeyCheck,
  type MisplacedKey,
} from '../../model/key-check.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

const READ_BYTES = 512 * 1024
/** How soon a partition is tried again that waits for its followers or for a queued write. */
const POLL_MS = 200
const RETRY_MS = 1_000
const REPORT_TIMEOUT_MS = 30_000

/** How far the scan of a partition has come. It is valid for one leadership, in which the log is never truncated. */
interface Progress {
  readonly checkId: MetadataOffset
  nextOffset: Offset
  /** The leader has checked the records from here on before it appended them. */
  enforcedFrom: Offset
}

export class KeyChecker {
  readonly #context: FeatureContext
  readonly #progress = new WeakMap<LeaderRole, Progress>()
  #loop: TaskLoop | null = null

  constructor(context: FeatureContext) {
    this.#context = context
  }

  onImage(): void {
    if (this.#topicsInCheck().length === 0) return
    const onError = { retry: VltavaError, backoff: RETRY_MS }
    this.#loop ??= this.#context.tasks.whenWoken({ name: 'key-check', onError }, () => this.#checkAll())
    this.#loop.wake()
  }

  *problems(): Iterable<NodeFinding> {
    const { image, nodeId } = this.#context
    for (const { name, keyCheck, partitions } of image().topics.values()) {
      if (keyCheck?.phase !== 'refused' || partitions[0]!.leader !== nodeId) continue
      yield {
        code: 'key-index-refused',
        message: describeKeyCheck(name, keyCheck),
        advice: 'The topic works as before. To dismiss this, withdraw the request.',
        command: `vltava config alter --topic ${name} --delete key.index`,
        topics: [name],
      }
    }
  }

  #topicsInCheck(): TopicImage[] {
    return valuesWhere(this.#context.image().topics, isInCheck)
  }

  async #checkAll(): Promise<number> {
    const topics = this.#topicsInCheck()
    let failure: VltavaError | null = null
    for (const topic of topics) {
      try {
        await this.#checkTopic(topic, topic.keyCheck!)
      } catch (error) {
        // An unreadable log must not hold up the other topics.
        if (!(error instanceof VltavaError)) throw error
        failure = error
      }
    }
    if (failure !== null) throw failure
    return topics.length === 0 ? NEVER : POLL_MS
  }

  async #checkTopic({ topicId, partitions }: TopicImage, check: KeyCheck): Promise<void> {
    const { registry, controllerChannel, whenApplied } = this.#context
    const passed: Pick<LeaderRole, 'partition' | 'leaderEpoch'>[] = []
    let misplaced: MisplacedKey | null = null
    for (const partition of check.partitionsLeft) {
      const role = registry.find(partitionKey(topicId, partition))?.leader
      if (!role) continue
      const outcome = await this.#scan(role, check, partitions.length)
      if (outcome === 'passed') passed.push({ partition, leaderEpoch: role.leaderEpoch })
      else if (outcome !== 'unfinished') misplaced = outcome
      if (misplaced !== null) break
    }
    if (passed.length === 0 && misplaced === null) return
    const timeout = { timeoutMs: REPORT_TIMEOUT_MS }
    const report = { topicId, checkId: check.checkId, phase: check.phase, passed, misplaced, ...timeout }
    const { metadataOffset } = await controllerChannel.request(reportKeyCheck, report, timeout)
    await whenApplied(metadataOffset, POLL_MS)
  }

  /** Continues the scan of one partition. Returns the first misplaced record, `passed` at the end, or `unfinished` to be called again. */
  async #scan(
    role: LeaderRole,
    { checkId, phase }: KeyCheck,
    partitionsCount: number,
  ): Promise<MisplacedKey | 'passed' | 'unfinished'> {
    if (partitionsCount === 1) return 'passed'
    const { clock, cpu } = this.#context.environment
    const { log, partition } = role
    if (this.#progress.get(role)?.checkId !== checkId)
      this.#progress.set(role, { checkId, nextOffset: 0, enforcedFrom: Number.POSITIVE_INFINITY })
    const progress = this.#progress.get(role)!
    if (phase === 'enforcing') {
      // Wait until this leader refuses misplaced keys, and every electable follower has truncated to match its log. Until then, a follower
      // can be elected with records that this log lacks.
      if (role.limits.keyCheck?.checkId !== checkId || !role.stateMachine.areOldEpochsFinal)
        return 'unfinished'
      progress.enforcedFrom = Math.min(progress.enforcedFrom, log.endOffsetWithQueued)
    }
    const endOffset = phase === 'enforcing' ? progress.enforcedFrom : log.logEndOffset
    while (this.#isWanted(role, checkId)) {
      const offset = Math.max(progress.nextOffset, log.logStartOffset)
      if (offset >= endOffset) return 'passed'
      if (offset >= log.logEndOffset) break
      const { batches } = await role.read({
        offset,
        isolation: 'logEndOffset',
        maxBytes: READ_BYTES,
        atLeastOneBatch: true,
      })
      const found = findMisplacedKey(batches, offset, { partition, partitionsCount }, cpu)
      log.context.readBuffers.recycle(batches)
      // `found` is a misplaced record, or else the offset at which to continue.
      if (typeof found !== 'number') return found
      if (found === offset) break
      progress.nextOffset = found
      // Reads from the tail cache would otherwise never yield.
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
    }
    return 'unfinished'
  }

  #isWanted(role: LeaderRole, checkId: MetadataOffset): boolean {
    const { tasks, image } = this.#context
    const check = image().topics.get(role.topicId)?.keyCheck
    return !tasks.isStopped && !role.hasEnded && check?.checkId === checkId && isKeyCheckRunning(check)
  }
}

function isInCheck({ keyCheck }: TopicImage): boolean {
  return isKeyCheckRunning(keyCheck)
}
