// A dead letter is a copy of a record that has failed for good. This file writes those of one share partition, with the broker's own
// permissions (KIP-1191). The order is: store the failed records in the state "archiving", write their letters, store them as finished. So
// a failover can repeat a letter, but not lose one. Unlike Kafka, the writer never gives up.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { NEVER, type TaskLoop, type TaskScope } from '../../base/async/task-scope.ts'
import type { Backoff } from '../../base/pacing.ts'
import { partitionOf, type TopicImage } from '../../core/metadata/cluster-image.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { queueDeadLettersRefusal } from '../../core/metadata/settings/topic-rules.ts'
import { DeadLetterBatch } from '../../core/queues/dead-letter-batch.ts'
import type { OffsetRange, RecordRange } from '../../core/queues/record-ranges.ts'
import type { SharePartition } from '../../core/queues/share-partition.ts'
import { DETAIL_MAX_CHARACTERS } from '../../formats/protocol/api.ts'
import { expectDeadLetters } from '../../formats/protocol/peer/queues.ts'
import { type RecordView, readRecords } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { HostContext } from './share-context.ts'
import type { ShareLogReader } from './share-log-reader.ts'
import type { ShareStateWriter } from './share-state-writer.ts'

/** The timeout grows from this value while writes are slow, because each write that times out may leave another copy of its letters. */
const PRODUCE_TIMEOUT_MS = 10_000
const BACKOFF: Backoff = { baseMs: 100, maxMs: 2_000 }
const READ_POLL_MS = 100
/** Records are decoded this many at a time, since a range can be longer than a batch of letters. */
const RECORDS_PER_READ_MAX = 256
/** An erased record gets no letter, because its error could quote it. */
const ERASED = 'erased'

export class DeadLetterWriter {
  /** Why the last attempt failed; null if it succeeded. */
  lastError: string | null = null
  readonly #context: HostContext
  /** The share partition's state, which knows the records that wait for a dead letter. */
  readonly #core: SharePartition
  readonly #reader: ShareLogReader
  readonly #stateWriter: ShareStateWriter
  readonly #tasks: TaskScope
  readonly #loop: TaskLoop
  readonly #timeout: AdaptiveTimeout

  constructor(
    context: HostContext,
    core: SharePartition,
    reader: ShareLogReader,
    stateWriter: ShareStateWriter,
  ) {
    const { id, warnings } = context
    this.#context = context
    this.#core = core
    this.#reader = reader
    this.#stateWriter = stateWriter
    this.#timeout = new AdaptiveTimeout(context.environment.clock)
    // Use a task scope of its own. Waking the share partition's scope would cut short its wait for the lease of the previous leader.
    this.#tasks = context.tasks.child()
    const onFailure = (error: VltavaError): void => {
      this.lastError = error.message.slice(0, DETAIL_MAX_CHARACTERS)
      warnings.warn('dead-letters-not-written', { ...id, error })
    }
    const task = { name: 'dead-letter-write', onError: { retry: VltavaError, backoff: BACKOFF, onFailure } }
    this.#loop = this.#tasks.whenWoken(task, async () => {
      if (core.hasDeadLetters) await this.#writeBatch()
      this.lastError = null
      return NEVER
    })
  }

  /** Call after every change of the share partition, including the writer's own, and after every read. */
  wake(): void {
    if (!this.#core.hasDeadLetters) return
    this.#tasks.wake()
    this.#loop.wake()
  }

  async #writeBatch(): Promise<void> {
    const { environment, id, role, onChange } = this.#context
    const core = this.#core
    const pending = core.pendingDeadLetters()
    // After a failure there may be nothing new to store. A write is still needed to learn of a new dead-letter topic, or a reset.
    const stateError = await (this.lastError === null
      ? this.#stateWriter.whenStored()
      : this.#stateWriter.confirm())
    if (stateError !== null) throw stateError
    const target = this.#requireTopic()
    const batch = new DeadLetterBatch({
      ...id,
      cpu: environment.cpu,
      topic: role.limits.topicName ?? '',
      deadLetterTopic: target.name,
      copiesRecord: core.policy.copiesRecord,
      maxBytes: topicConfigOf(target.configs).maxMessageBytes,
      wallMs: Math.max(0, Math.floor(environment.clock.wallMs())),
    })
    const written: OffsetRange[] = []
    for (const range of pending) {
      const lastOffset = await this.#addLetters(batch, range)
      if (lastOffset >= range.firstOffset) written.push({ firstOffset: range.firstOffset, lastOffset })
      if (lastOffset < range.lastOffset) break
    }
    if (!batch.isEmpty) await this.#produce(target, batch.build())
    for (const { firstOffset, lastOffset } of written) core.onDeadLettersWritten(firstOffset, lastOffset)
    onChange()
  }

  /** Resolves to the last offset that fit into the batch. */
  async #addLetters(batch: DeadLetterBatch, range: RecordRange): Promise<Offset> {
    let offset = range.firstOffset
    while (offset <= range.lastOffset)
      for (const record of await this.#read(
        offset,
        Math.min(range.lastOffset - offset + 1, RECORDS_PER_READ_MAX),
      )) {
        if (record !== ERASED && !batch.tryAdd(offset, range, record)) return offset - 1
        offset++
      }
    return range.lastOffset
  }

  /**
   * Resolves to at least one of the consecutive records from the offset on. null stands for one that the log has lost, which still gets a
   * letter, and `ERASED` for one that gets none.
   */
  async #read(offset: Offset, maxRecords: number): Promise<readonly (RecordView | typeof ERASED | null)[]> {
    const { environment, role } = this.#context
    while (!this.#tasks.isStopped) {
      if (offset < role.log.logStartOffset) return [null]
      // This is null while the offset is not readable yet, or its batch has yet to be loaded in the background.
      const batch = this.#reader.batchAt(offset, this.#core.policy.isolation)
      if (batch === null) {
        await this.#tasks.sleep(READ_POLL_MS)
        continue
      }
      // A run is consecutive offsets of the batch that either all have a record to deliver, or all have none, as in a gap from compaction.
      const { lastOffset, hasRecords } = batch.runAt(offset, maxRecords)
      if (hasRecords) return readRecords(batch.cut([{ firstOffset: offset, lastOffset }]), environment)
      return [losesRecordsOnlyToErasures(role) ? ERASED : null]
    }
    throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  }

  #requireTopic(): TopicImage {
    const { newestImage, id } = this.#context
    const name = this.#core.policy.deadLetterTopic
    if (name === null)
      throw new VltavaError(
        'INVALID_CONFIG',
        `Records of group ${id.groupId} wait for a dead letter, but it has no dead-letter topic any more. Set one, or reset the queue.`,
      )
    const { topics, topicIds } = newestImage()
    const topic = topics.get(topicIds.get(name) ?? '')
    if (topic === undefined)
      throw new VltavaError(
        'UNKNOWN_TOPIC_OR_PARTITION',
        `The dead-letter topic ${name} does not exist. Create it.`,
      )
    if (topic.topicId === id.topicId || isInternalTopicName(name))
      throw new VltavaError(
        'INVALID_TOPIC',
        `Topic ${name} is internal or the queue's own, and cannot take its dead letters. Choose another.`,
      )
    const refusal = queueDeadLettersRefusal(topic)
    if (refusal !== null) throw new VltavaError('INVALID_CONFIG', refusal)
    return topic
  }

  async #produce({ topicId, name, partitions }: TopicImage, batch: Uint8Array): Promise<void> {
    const { peers, id, role } = this.#context
    if (this.#tasks.isStopped) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const partition = id.partition % partitions.length
    // If retention waits for queues, a full disk is freed only as jobs are finished, and a failed job is finished only once its letter is
    // written. So this announces the letters to the replicas of their partition, which may then use the disk reserve for a while.
    if (role.log.settings.retentionWaitsForQueues) announceJobOutcomes(this.#context, { topicId, partition })
    const [error] = await this.#timeout.run(PRODUCE_TIMEOUT_MS, (timeoutMs) =>
      peers.produce([{ topicId, partition, batch }], { timeoutMs, transactionalId: null }),
    )
    if (error)
      throw new VltavaError(
        error.code,
        `Partition ${partition} of the dead-letter topic ${name}: ${error.message}`,
      )
  }
}

/** Whether a missing record was erased: the topic is not compacted, and it has a key index or holds replayed dead letters. */
function losesRecordsOnlyToErasures({ log, limits }: LeaderRole): boolean {
  return (
    !log.settings.cleanupCompacts &&
    (Boolean(limits.keyPartition) || limits.topicName?.startsWith('retry.') === true)
  )
}

/** How long the log may use the disk reserve. Every attempt to write renews the grant, so it only has to outlast one slow write. */
const RESERVE_GRANT_MS = 60_000

/**
 * A failed job is finished only once its dead letter is written, so a backlog that has filled the disks could never drain without space for
 * letters (JOB-04). Any topic can take dead letters, and a follower cannot tell them from other records. So their writer announces them to
 * every replica, which then lets that log use the disk reserve for a while. The results of jobs are announced in the same way.
 * A notification that is lost is repeated with the next attempt.
 */
export function announceJobOutcomes({ peers, newestImage }: FeatureContext, target: TopicPartition): void {
  for (const brokerId of partitionOf(newestImage(), target)?.replicas ?? [])
    peers.notifyBroker(brokerId, expectDeadLetters, target)
}

export function onJobOutcomesAnnounced(
  { registry }: FeatureContext,
  { topicId, partition }: TopicPartition,
): void {
  registry.find(partitionKey(topicId, partition))?.log.grantDiskReserve('job-outcomes', RESERVE_GRANT_MS)
}
