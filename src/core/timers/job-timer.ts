// Timers that are published as jobs with an id (ADR 107): delayed jobs, and schedules that skip a run while the last is unfinished.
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

/** A retry replaces nothing, or it would undo the cancellation of its job. */
export function replaces(added: Timer, existing: Timer): boolean {
  if (equalBytes(sendIdOf(added), sendIdOf(existing))) return false
  return existing.job!.state === 'cancelled' || existing.job!.freeBelow < added.job!.freeBelow
}

/** Returns the timer itself unless it is that send's, and still pending. */
export function cancelled(timer: Timer, sendId: Uint8Array, nowMs: number): Timer {
  if (timer.job?.state !== 'pending' || !equalBytes(sendIdOf(timer), sendId)) return timer
  const headers = [{ key: SEND_ID_HEADER, value: sendId }]
  const job = { ...timer.job, state: 'cancelled' } as const
  return { ...timer, dueMs: nowMs + CANCELLED_JOB_TIMER_MS, key: null, value: null, headers, job }
}

/** A run has the id of its schedule. Its due time is its send id, so a new leader does not repeat it. */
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
