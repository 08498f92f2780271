// Rules for the timers that are published as jobs with an id (ADR 107). They need no transaction, because the id makes a repeated append
// harmless. There are two kinds: a delayed job, and a schedule that skips a run while the previous one is unfinished.
//
// An id can be used again once its job has ended. So each send also has a send id, which tells a retry of that send from a new job with the
// same id. The timer of a delayed job has `freeBelow`, the offset in the target partition below which the id was found to be free.
import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder, recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { ID_HEADER } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { CANCELLED_JOB_TIMER_MS, SEND_ID_HEADER } from '../../model/queues/jobs.ts'
import { decodeSchedule, idOf, type Timer, toPublishedRecord } from './stored-timer.ts'

export function publishesJob({ job, schedule }: Timer, cpu: ChecksumsAndCodecs): boolean {
  return schedule === undefined
    ? job !== undefined
    : decodeSchedule(schedule.definition, cpu).skipIfUnfinished === true
}

export function sendIdOf({ headers }: Timer): Uint8Array {
  return headers.findLast(({ key }) => key === SEND_ID_HEADER)!.value!
}

/**
 * Whether a delayed job's timer replaces the existing one with its id. A retry of the same send does not, or it would undo a cancellation.
 * Another send does if the existing job was cancelled, or if it found the id free at a later offset.
 */
export function replaces(added: Timer, existing: Timer): boolean {
  if (equalBytes(sendIdOf(added), sendIdOf(existing))) return false
  return existing.job!.state === 'cancelled' || existing.job!.freeBelow < added.job!.freeBelow
}

/**
 * The timer in its cancelled form, which keeps only the send id, so that a late retry is recognised. Returns the timer unchanged if it
 * belongs to another send, or is no longer pending.
 */
export function cancelled(timer: Timer, sendId: Uint8Array, nowMs: number): Timer {
  if (timer.job?.state !== 'pending' || !equalBytes(sendIdOf(timer), sendId)) return timer
  const headers = [{ key: SEND_ID_HEADER, value: sendId }]
  const job = { ...timer.job, state: 'cancelled' } as const
  return { ...timer, dueMs: nowMs + CANCELLED_JOB_TIMER_MS, key: null, value: null, headers, job }
}

/**
 * The batch that publishes the timer as a job. The run of a schedule has the schedule's id, and its due time as its send id, so a new
 * leader does not repeat it.
 */
export function toJobBatch(timer: Timer, cpu: ChecksumsAndCodecs): Uint8Array {
  const headers =
    timer.schedule === undefined
      ? timer.headers
      : [
          ...timer.headers.filter(({ key }) => key !== ID_HEADER && key !== SEND_ID_HEADER),
          { key: ID_HEADER, value: idOf(timer) },
          { key: SEND_ID_HEADER, value: cpu.encodeUtf8(String(timer.dueMs)) },
        ]
  const record = toPublishedRecord({ ...timer, headers }, timer.dueMs, cpu)
  const expectedBytes = HEADER_BYTES + recordSizeBytes(record)
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  builder.tryAppend(record)
  return builder.build()
}
