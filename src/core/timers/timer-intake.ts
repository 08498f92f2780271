// Checks a batch that a client produced to the timer topic, and converts it to the stored form. The result has the same producer, sequence
// and number of records, so idempotence and transactions work as in any topic.
//
// The key of a client's record is the timer id; without a key, an id is generated. Control headers name the target topic, and give a due
// time or a schedule. A null value cancels the timer with that id, unless a header asks to publish a tombstone.
//
// The key of a stored record is the target's topic id and the timer id, so compaction keeps the latest record of each timer. Its value
// packs the due time, the schedule if any, and the partition, key and value to publish. A stored null value ends the timer.
import { toByteString } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  BatchBuilder,
  type RecordHeader,
  type RecordInput,
  recordSizeBytes,
} from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES, isTransactional, sequenceOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { type RecordError, RefusedRecords } from '../../formats/record/batch-validation.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { addKeyIndexCommand } from '../../model/key-check.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, RECORD_ERRORS_MAX } from '../../model/limits.ts'
import {
  PUBLISHED_TIMER_HEADERS,
  TIMER_HEADERS,
  type TimerSchedule,
  timerIdValidationError,
} from '../../model/timers.ts'
import { isInternalTopicName, topicNameValidationError } from '../../model/topic-name.ts'
import { invalid, type Refusal, refusalBy, type TargetTopic } from './publication.ts'
import type { ScheduleProgress } from './schedules.ts'
import { encodeSchedule, storedKeyOf, type Timer, toStoredRecord, type UserStamp } from './stored-timer.ts'
import { type HeaderText, quoted, readDueTime, readSchedule } from './timer-headers.ts'
import type { TimerKind } from './timer-index.ts'

const CONTROL_HEADERS: ReadonlySet<string> = new Set(Object.values(TIMER_HEADERS))
/** A consumer may pass on the headers of a published record, but the new record gets its own. */
const REPLACED_HEADERS: ReadonlySet<string> = new Set(Object.values(PUBLISHED_TIMER_HEADERS))
const SCRATCH_BYTES = 1024

/** A record that creates or replaces a schedule, which is a recurring timer. */
export interface ScheduleUpsert {
  readonly recordIndex: number
  readonly topicId: TopicId
  readonly id: Uint8Array
  readonly schedule: TimerSchedule
}

export interface IntakeContext {
  /** The sender. */
  readonly principal: string
  /** null if the sender is no user. */
  readonly userStamp: UserStamp | null
  readonly cpu: ChecksumsAndCodecs
  /** The time from which delays count. */
  readonly nowMs: number
  /** false if `nowMs` is only the local clock, by which a delay could end early. */
  readonly isTimeConfirmed: boolean
  /** The partition of the timer topic, and how many it has. */
  readonly partition: PartitionIndex
  readonly partitionsCount: number
  /** The offset that the first record will get. */
  readonly baseOffset: Offset
  /** Why the sender may not write to the topic, whether or not it exists; null if it may. */
  denialOf(name: string): string | null
  findTarget(name: string): TargetTopic | null
  /** Why there is no room for the timer; null if there is. */
  shortageFor(topicId: TopicId, id: Uint8Array, isSchedule: boolean): string | null
  /** The kinds of timer that a record with this id may replace. */
  kindsOf(topicId: TopicId, id: Uint8Array): readonly TimerKind[]
  firstRunOf(upsert: ScheduleUpsert): ScheduleProgress | Refusal
}

/**
 * @param batch a valid batch, and its records if it is compressed.
 * @throws VltavaError with the code of the first refusal, and the records at fault; NOT_ENOUGH_REPLICAS, which producers retry.
 */
export function toStoredBatch(
  batch: Uint8Array,
  decompressed: Uint8Array | undefined,
  context: IntakeContext,
): Uint8Array {
  const cursor = new RecordCursor(batch, decompressed)
  const converter = new RecordConverter(context)
  const expectedBytes = HEADER_BYTES + cursor.bytes.length
  const builder = new BatchBuilder({ cpu: context.cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  const refusals: (Refusal & { readonly index: number })[] = []
  for (let index = 0; refusals.length < RECORD_ERRORS_MAX && cursor.next(); index++) {
    const record = converter.convert(cursor, index)
    if ('problem' in record) refusals.push({ ...record, index })
    else if (HEADER_BYTES + recordSizeBytes(record) > BATCH_ABSOLUTE_MAX_BYTES || !builder.tryAppend(record))
      throw new VltavaError(
        'MESSAGE_TOO_LARGE',
        `The timers of the batch take more than ${BATCH_ABSOLUTE_MAX_BYTES} bytes when stored. Send smaller batches.`,
      )
  }
  const [first] = refusals
  if (first === undefined)
    return builder.build({ ...sequenceOf(batch, 0), isTransactional: isTransactional(batch, 0) })
  const errors = refusals.map(
    ({ index, problem }): RecordError => ({ index, message: `Record ${index} of the batch ${problem}.` }),
  )
  const isWholeBatch =
    refusals.filter(({ problem }) => problem === first.problem).length === cursor.recordsCount
  throw new VltavaError(first.code, errors[0]!.message, { cause: new RefusedRecords(errors, isWholeBatch) })
}

interface Target extends TargetTopic {
  readonly encodedId: Uint8Array
}

type Timing = Pick<Timer, 'dueMs' | 'schedule'>

interface SplitHeaders {
  readonly control: ReadonlyMap<string, Uint8Array | null>
  /** The headers that are passed on to the published record. */
  readonly passed: readonly RecordHeader[]
}

class RecordConverter {
  readonly #context: IntakeContext
  readonly #scratch = new Uint8Array(SCRATCH_BYTES)
  readonly #targets = new Map<string, Target | Refusal>()
  /** The stored keys of the batch's earlier records, each with the kind of its latest record; null for a cancellation. */
  readonly #kinds = new Map<string, TimerKind | null>()

  constructor(context: IntakeContext) {
    this.#context = context
  }

  /**
   * Returns the stored form of one record, or a `Refusal`. Each step yields its value or the refusal, which has the field `problem`. The
   * helpers that parse headers return a problem as a string.
   */
  convert(cursor: RecordCursor, index: number): RecordInput | Refusal {
    const { cpu, principal } = this.#context
    const headers = splitHeaders(cursor.headers(cpu))
    if ('problem' in headers) return headers
    const text = (name: string): string | null => {
      const value = headers.control.get(name) ?? null
      return value && cpu.decodeUtf8(value)
    }
    const target = this.#target(text(TIMER_HEADERS.topic))
    if ('problem' in target) return target
    const id = cursor.keyBytes < 0 ? this.#generateId(target, index) : this.#checkId(cursor.key()!)
    if ('problem' in id) return id
    const storedKey = storedKeyOf(target.encodedId, id)
    // Keep the timestamp between 0 and now. It decides when the timer topic must be compacted, so one in the future, or none (-1), would
    // keep the value of an erased timer on the disk.
    const timestampMs = Math.max(0, Math.min(cursor.timestampMs, this.#context.nowMs))
    const value = cursor.value()
    const tombstone = text(TIMER_HEADERS.tombstone) ?? 'false'
    if (tombstone !== 'false' && (tombstone !== 'true' || value !== null))
      return invalid(
        `has ${TIMER_HEADERS.tombstone}=${quoted(tombstone)}. Only true is allowed, with a null value`,
      )
    if (value === null && tombstone === 'false') return this.#cancellation(cursor, storedKey, timestampMs)
    const schedule = readSchedule(text, principal)
    if (typeof schedule === 'string') return invalid(schedule)
    if (schedule !== null && cursor.keyBytes < 0)
      return invalid(
        'is a schedule without a key. Give its id as the key, so that sending it again replaces it',
      )
    const conflict = this.#takeId(target, id, storedKey, schedule === null ? 'delayed' : 'schedule')
    if (conflict !== null) return conflict
    const key = headers.control.get(TIMER_HEADERS.key) ?? null
    const skipIfUnfinished = text(TIMER_HEADERS.unique) !== null
    const problem = skipIfUnfinished ? uniqueRunsProblem(text, target, key, schedule) : null
    if (problem !== null) return invalid(problem)
    const timing =
      schedule === null
        ? this.#dueTime(text)
        : this.#firstRun({
            recordIndex: index,
            topicId: target.topicId,
            id,
            schedule: skipIfUnfinished ? { ...schedule, skipIfUnfinished } : schedule,
          })
    if ('problem' in timing) return timing
    const partition = text(TIMER_HEADERS.partition)
    if (partition !== null && !/^\d{1,9}$/.test(partition))
      return invalid(
        `has ${TIMER_HEADERS.partition}=${quoted(partition)}, which is no partition number in decimal text`,
      )
    const jobPartition = skipIfUnfinished ? partitionForKey(key ?? id, target.partitionsCount) : null
    const timer = {
      storedKey,
      dueMs: timing.dueMs,
      partition: partition === null ? jobPartition : Number(partition),
      key,
      value,
      headers: headers.passed,
      schedule: timing.schedule,
    }
    const refusal = refusalBy(target, timer, cpu)
    if (refusal !== null) return refusal
    const shortage = this.#context.shortageFor(target.topicId, id, schedule !== null)
    if (shortage !== null) return { code: 'POLICY_VIOLATION', problem: `cannot be stored: ${shortage}` }
    return toStoredRecord(timer, timestampMs, this.#scratch)
  }

  #cancellation(cursor: RecordCursor, storedKey: Uint8Array, timestampMs: number): RecordInput | Refusal {
    if (cursor.keyBytes < 0)
      return invalid(
        `has a null value, which cancels a timer, but no key with its id. To publish a null value, set ${TIMER_HEADERS.tombstone}=true`,
      )
    this.#kinds.set(toByteString(storedKey), null)
    return { key: storedKey, value: null, timestampMs }
  }

  /** Schedules and delayed records share the ids of their target, but a record replaces only a timer of its own kind. */
  #takeId(target: Target, id: Uint8Array, storedKey: Uint8Array, kind: TimerKind): Refusal | null {
    const key = toByteString(storedKey)
    const kinds = this.#kinds.has(key) ? [this.#kinds.get(key)] : this.#context.kindsOf(target.topicId, id)
    if (kinds.every((other) => other === null || other === kind)) {
      this.#kinds.set(key, kind)
      return null
    }
    const [own, other] = kind === 'schedule' ? ['schedule', 'delayed record'] : ['delayed record', 'schedule']
    return invalid(
      `is a ${own}, but its id ${quoted(this.#context.cpu.decodeUtf8(id))} belongs to a ${other} of ${target.name}. Choose another id, or cancel the ${other} first`,
    )
  }

  #dueTime(text: HeaderText): Timing | Refusal {
    const dueMs = readDueTime(text(TIMER_HEADERS.deliverAt), text(TIMER_HEADERS.delay), this.#context.nowMs)
    if (typeof dueMs === 'string') return invalid(dueMs)
    if (!this.#context.isTimeConfirmed && text(TIMER_HEADERS.delay) !== null)
      throw new VltavaError(
        'NOT_ENOUGH_REPLICAS',
        'A delay cannot begin until most controllers agree on the time. Try again, and check that they run and that their clocks are right.',
      )
    return { dueMs }
  }

  #firstRun(upsert: ScheduleUpsert): Timing | Refusal {
    const run = this.#context.firstRunOf(upsert)
    if ('problem' in run) return run
    const definition = encodeSchedule(upsert.schedule, this.#context.cpu, this.#context.userStamp)
    return { dueMs: run.dueMs, schedule: { doneUntilMs: run.doneUntilMs, definition } }
  }

  #target(name: string | null): Target | Refusal {
    if (name === null)
      return invalid(`has no header ${TIMER_HEADERS.topic} with the name of its target topic`)
    const target = this.#targets.get(name) ?? this.#lookUp(name)
    this.#targets.set(name, target)
    return target
  }

  #lookUp(name: string): Target | Refusal {
    if (isInternalTopicName(name))
      return invalid(`has the target ${quoted(name)}, which is an internal topic`)
    if (topicNameValidationError(name) !== null)
      return invalid(`has the target ${quoted(name)}, which is no topic name`)
    const denial = this.#context.denialOf(name)
    if (denial !== null)
      return {
        code: 'TOPIC_AUTHORIZATION_FAILED',
        problem: `has a forbidden target: ${denial.replace(/\.$/, '')}`,
      }
    const target = this.#context.findTarget(name)
    if (target === null)
      return invalid(`has the target ${quoted(name)}, which does not exist. Create the topic first`)
    return { ...target, encodedId: this.#context.cpu.encodeUtf8(target.topicId) }
  }

  /**
   * Checks that the key is a valid timer id that belongs in this partition. In another partition, the record would neither replace nor
   * cancel the timer with its id.
   */
  #checkId(id: Uint8Array): Uint8Array | Refusal {
    const { cpu, partition, partitionsCount } = this.#context
    const problem = timerIdValidationError(cpu.decodeUtf8(id), id.length)
    if (problem !== null) return invalid(`has a key that is no timer id. ${problem.slice(0, -1)}`)
    const expected = partitionForKey(id, partitionsCount)
    if (expected === partition) return id
    return invalid(
      `was sent to partition ${partition}, but its key belongs in partition ${expected}. Use the partitioner of Kafka's Java client (librdkafka: partitioner=murmur2_random)`,
    )
  }

  /**
   * An id that is unique by its offset and belongs in this partition, so that the timer can be cancelled like any other. A timer that was
   * restored from another cluster may have taken it.
   */
  #generateId({ topicId }: Target, index: number): Uint8Array {
    const { cpu, baseOffset, partition, partitionsCount } = this.#context
    for (let attempt = 0; ; attempt++) {
      const id = cpu.encodeUtf8(`vltava-${baseOffset + index}-${attempt}`)
      if (partitionForKey(id, partitionsCount) !== partition) continue
      if (this.#context.kindsOf(topicId, id).length === 0) return id
    }
  }
}

/** Checks a schedule that skips its runs while the last one is unfinished. Returns what is wrong with it, or null. */
function uniqueRunsProblem(
  text: HeaderText,
  target: Target,
  key: Uint8Array | null,
  schedule: TimerSchedule | null,
): string | null {
  if (schedule === null || text(TIMER_HEADERS.unique) !== 'until-finished')
    return `has ${TIMER_HEADERS.unique}, which needs a schedule and the value until-finished`
  const subject = 'skips runs while the last one is unfinished'
  if (!target.hasKeyIndex)
    return `${subject}, which needs a key index. Create the topic with keyIndex: true, or run: ${addKeyIndexCommand(target.name)}`
  if (text(TIMER_HEADERS.partition) !== null)
    return `${subject}, so its key or id chooses the partition. Leave the partition out`
  return (key?.length ?? 0) > LOOKUP_KEY_MAX_BYTES
    ? `${subject}, so its key may have at most ${LOOKUP_KEY_MAX_BYTES} bytes`
    : null
}

function splitHeaders(headers: readonly RecordHeader[]): SplitHeaders | Refusal {
  const control = new Map<string, Uint8Array | null>()
  const passed: RecordHeader[] = []
  for (const header of headers) {
    const { key, value } = header
    if (control.has(key)) return invalid(`has the header ${key} twice`)
    if (CONTROL_HEADERS.has(key)) control.set(key, value)
    else if (key.startsWith('vltava-target-'))
      return invalid(`has the unknown header ${quoted(key)}. Known are ${[...CONTROL_HEADERS].join(', ')}`)
    else if (!REPLACED_HEADERS.has(key)) passed.push(header)
  }
  return { control, passed }
}
