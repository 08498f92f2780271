// Appends group records to one partition, in one leader epoch. In-memory state runs ahead of the log and is never rolled back: a
// leader never truncates, and rejected appends are retried in order. Responses wait for `whenStored`, so no member sees state
// that a failover could lose.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { GroupRecord } from '../../groups/group-records.ts'
import { encodeRecord } from '../../groups/record-format.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { Offset } from '../../model/ids.ts'
import { GROUP_RECORDS_WAITING_MAX, MAX_MESSAGE_BYTES_DEFAULT } from '../../model/limits.ts'
import { BatchBuilder } from '../../record/batch-builder.ts'
import { writeBaseOffsetAndEpoch } from '../../record/batch-format.ts'
import type { BrokerEnvironment, GroupSettings } from '../common/broker-environment.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

const APPEND_RETRY_MS = 100

/** Group records that are appended and replicated together. One is in flight while the next one fills. */
interface BufferedGroupWrite {
  readonly records: GroupRecord[]
  readonly deadlineMs: number
  readonly stored: Deferred<void>
}

export interface GroupWriterOptions {
  readonly environment: BrokerEnvironment
  readonly settings: GroupSettings
  readonly role: LeaderRole
}

export class GroupWriter {
  readonly #options: GroupWriterOptions
  readonly #retrySleeper: InterruptibleSleep
  readonly #writeTimeoutTimer: WakeTimer
  /** For each group with uncommitted records, the last write that includes some. */
  readonly #lastWriteByGroup = new Map<string, BufferedGroupWrite>()
  #pendingWrite: BufferedGroupWrite | null = null
  #inFlightWrite: BufferedGroupWrite | null = null
  #writesBlockedReason: string | null = null

  constructor(options: GroupWriterOptions) {
    this.#options = options
    this.#retrySleeper = new InterruptibleSleep(options.environment.clock)
    this.#writeTimeoutTimer = new WakeTimer(options.environment.clock, () => this.#failOverdueWrites())
  }

  /** Throws COORDINATOR_NOT_AVAILABLE if new group records could not be committed now. */
  requireWritable(): void {
    const { role } = this.#options
    if (role.stateMachine.isBelowMinIsr)
      throw this.#unavailableError(`${role.describeIsr()}. Start the missing brokers.`)
    if (this.#writesBlockedReason !== null) throw this.#unavailableError(this.#writesBlockedReason)
    this.requireCapacity()
  }

  requireCapacity(): void {
    const waiting = this.#pendingWrite?.records.length ?? 0
    if (waiting >= GROUP_RECORDS_WAITING_MAX)
      throw this.#unavailableError(`${waiting} records wait already; try again.`)
  }

  write(groupId: string, records: readonly GroupRecord[]): void {
    if (records.length === 0) return
    const write = this.#pendingWrite ?? this.#newBufferedWrite()
    for (const record of records) write.records.push(record)
    this.#lastWriteByGroup.set(groupId, write)
  }

  /**
   * Resolves when the records written so far for one group (null: all groups) are committed.
   * @throws VltavaError NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE; the records may still be committed later
   */
  whenStored(groupId: string | null): Promise<void> {
    const round =
      groupId === null ? (this.#pendingWrite ?? this.#inFlightWrite) : this.#lastWriteByGroup.get(groupId)
    return round?.stored.promise ?? Promise.resolve()
  }

  stop(): void {
    this.#retrySleeper.stop()
    this.#writeTimeoutTimer.cancel()
    const error = new VltavaError(
      'NOT_COORDINATOR',
      'The coordinator was replaced meanwhile; ask the new one.',
    )
    for (const write of [this.#inFlightWrite, this.#pendingWrite]) write?.stored.reject(error)
  }

  #newBufferedWrite(): BufferedGroupWrite {
    const { environment, settings } = this.#options
    const deadlineMs = environment.clock.monotonicMs() + settings.commitTimeoutMs
    const write: BufferedGroupWrite = { records: [], deadlineMs, stored: deferred() }
    // Avoid an unhandled rejection: no request awaits the records written when a member or offset expires.
    write.stored.promise.catch(() => {})
    this.#pendingWrite = write
    this.#writeTimeoutTimer.arm(deadlineMs)
    if (this.#inFlightWrite === null) this.#scheduleAppend()
    return write
  }

  /** Appends the buffered records after pending I/O, so that requests already received share the append. */
  #scheduleAppend(): void {
    const { clock, process } = this.#options.environment
    clock.afterPendingIo(() => {
      this.#commitPendingWrite().catch((error: unknown) => process.fail('storing groups stopped', error))
    })
  }

  async #commitPendingWrite(): Promise<void> {
    const { environment, role } = this.#options
    const write = this.#pendingWrite!
    this.#inFlightWrite = write
    this.#pendingWrite = null
    for (const batch of toBatches(write.records, environment)) {
      const endOffset = await this.#append(batch)
      if (endOffset === null || !(await whenCommitted(role, endOffset))) return this.stop()
    }
    this.#inFlightWrite = null
    this.#writesBlockedReason = null
    for (const [groupId, last] of this.#lastWriteByGroup)
      if (last === write) this.#lastWriteByGroup.delete(groupId)
    write.stored.resolve()
    if (this.#pendingWrite !== null) this.#scheduleAppend()
  }

  /** Resolves to the batch's end offset, or to null once the leadership has ended. */
  async #append(batch: Uint8Array): Promise<Offset | null> {
    const { role } = this.#options
    while (!role.hasEnded && !this.#retrySleeper.isStopped) {
      try {
        const { written, endOffset } = role.append(batch, -1)
        // Wait for the write: on a full disk it is rolled back, and the high watermark would never reach `endOffset`.
        await written
        return endOffset
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        this.#writesBlockedReason = error.message
        // Reset the offset and epoch that the failed append may have assigned.
        writeBaseOffsetAndEpoch(batch, 0, { baseOffset: 0, leaderEpoch: -1 })
        await this.#retrySleeper.sleep(APPEND_RETRY_MS)
      }
    }
    return null
  }

  #failOverdueWrites(): void {
    const { environment, role } = this.#options
    for (const write of [this.#inFlightWrite, this.#pendingWrite]) {
      if (write === null) continue
      if (write.deadlineMs > environment.clock.monotonicMs()) this.#writeTimeoutTimer.arm(write.deadlineMs)
      else {
        this.#writesBlockedReason ??= `${role.describeAwaitedReplicas(role.log.logEndOffset)}.`
        write.stored.reject(this.#unavailableError(this.#writesBlockedReason))
      }
    }
  }

  #unavailableError(reason: string): VltavaError {
    const { partition } = this.#options.role
    return new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `Partition ${partition} of ${OFFSETS_TOPIC} cannot store changes of groups: ${reason}`,
    )
  }
}

/** Resolves to false if the leadership ended before the high watermark reached the offset. */
export function whenCommitted(role: LeaderRole, endOffset: Offset): Promise<boolean> {
  if (role.hasEnded) return Promise.resolve(false)
  return new Promise((resolve) => {
    role.pendingAcks.add({ endOffset, settle: (error) => resolve(error === null) })
    role.pendingAcks.release(role.highWatermark)
  })
}

function* toBatches(
  records: readonly GroupRecord[],
  { cpu, clock }: BrokerEnvironment,
): Generator<Uint8Array> {
  const timestampMs = Math.max(0, Math.floor(clock.wallMs()))
  const options = { cpu, maxBytes: MAX_MESSAGE_BYTES_DEFAULT, expectedBytes: 128 * (records.length + 1) }
  let builder = new BatchBuilder(options)
  for (const record of records) {
    const { key, value } = encodeRecord(record)
    while (!builder.tryAppend({ key, value, timestampMs })) {
      yield builder.build()
      builder = new BatchBuilder(options)
    }
  }
  yield builder.build()
}
