// Checks cancellations, unique ids and the status of jobs against the log and the deliveries. The value of a job names its send.
import type { RecordView } from '../../../../src/formats/record/batch-reader.ts'
import type { AppendReceipt, JobStatus } from '../../../../src/index.ts'
import { ID_HEADER } from '../../../../src/model/keys.ts'
import { isUnfinished } from '../../../../src/model/queues/jobs.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../../../src/model/timers.ts'
import { demand } from '../../invariants/violation.ts'

const decoder = new TextDecoder()

interface StoredJob {
  readonly id: string
  readonly value: string
  readonly dueMs: number
  readonly committedAtMs: number
  hasSucceeded?: true
  cancelledAtMs?: number
  /** When the next job with its id was committed. */
  replacedAtMs?: number
  ended?: { readonly state: string; readonly atMs: number }
}

export class IdLedger {
  /** By offset; the topic has one partition. */
  readonly jobs = new Map<number, StoredJob>()
  readonly #nowMs: () => number
  readonly #onMark: (name: string) => void
  readonly #delayed: { readonly id: string; readonly value: string; readonly sentAtMs: number }[] = []
  readonly #cancelledTimers = new Set<string>()
  readonly #lastCancelMs = new Map<string, number>()

  constructor({ nowMs, onMark }: { nowMs: () => number; onMark: (name: string) => void }) {
    this.#nowMs = nowMs
    this.#onMark = onMark
  }

  addRecord({ offset, headers, value: bytes }: RecordView): void {
    const text = (name: string) => decoder.decode(headers.find(({ key }) => key === name)?.value ?? undefined)
    const [id, value] = [text(ID_HEADER), decoder.decode(bytes!)]
    const earlier = [...this.jobs.values()].filter((job) => job.id === id)
    demand(
      !earlier.some((job) => job.value === value),
      'UNIQUE-ID',
      () => `${value} is stored again at offset ${offset}`,
    )
    for (const job of earlier) job.replacedAtMs ??= this.#nowMs()
    if (earlier.length > 0) this.#onMark('job id used again')
    this.jobs.set(offset, {
      id,
      value,
      dueMs: Number(text(PUBLISHED_TIMER_HEADERS.due)),
      committedAtMs: this.#nowMs(),
    })
  }

  checkDelivery(offset: number, requestedMs: number): void {
    const { value, cancelledAtMs = Infinity, replacedAtMs = Infinity } = this.jobs.get(offset)!
    demand(
      requestedMs <= cancelledAtMs,
      'AFTER-CANCEL',
      () => `${value} at offset ${offset} is delivered after its cancellation`,
    )
    demand(
      requestedMs <= replacedAtMs,
      'UNIQUE-ID',
      () => `${value} at offset ${offset} is delivered after its id was used again`,
    )
  }

  addReceipt(
    send: { id: string; value: string; sentAtMs: number },
    { duplicate, delayed, offset }: AppendReceipt,
  ): void {
    if (delayed !== undefined) {
      if (!duplicate) this.#delayed.push(send)
      return
    }
    const job = this.jobs.get(offset)
    demand(
      job?.id === send.id && duplicate === (job.value !== send.value),
      'UNIQUE-ID',
      () => `${send.value} got the receipt of ${job?.value}`,
    )
    demand(
      (job!.ended?.atMs ?? Infinity) > send.sentAtMs,
      'UNIQUE-ID',
      () => `${send.value} is a duplicate of ${job!.value}, which had ended`,
    )
  }

  addStatus({ state, receipt }: JobStatus): void {
    if (receipt === null) return
    const job = this.jobs.get(receipt.offset)!
    const isRight =
      state !== 'unknown' &&
      (state !== 'succeeded' || job.hasSucceeded === true) &&
      state === (job.ended?.state ?? state)
    demand(
      isRight,
      'JOB-STATUS',
      () => `${JSON.stringify(job)} at offset ${receipt.offset} is reported as ${state}`,
    )
    if (!isUnfinished(state)) job.ended ??= { state, atMs: this.#nowMs() }
  }

  onCancelling(id: string): void {
    this.#lastCancelMs.set(id, this.#nowMs())
  }

  addCancellation(before: JobStatus, after: JobStatus): void {
    this.addStatus(after)
    demand(!isUnfinished(after.state), 'AFTER-CANCEL', () => `${after.id} is still ${after.state}`)
    if (after.state !== 'cancelled') return
    this.#onMark(`${before.state} job cancelled`)
    if (after.receipt !== null) this.jobs.get(after.receipt.offset)!.cancelledAtMs ??= this.#nowMs()
    else if (before.state === 'delayed') this.#cancelledTimers.add(`${before.id} ${before.dueMs}`)
  }

  checkAtRest(): void {
    const jobs = [...this.jobs.values()]
    for (const { id, dueMs, value } of jobs)
      demand(
        !this.#cancelledTimers.has(`${id} ${dueMs}`),
        'AFTER-CANCEL',
        () => `${value} is published after its cancellation`,
      )
    for (const { id, value, sentAtMs } of this.#delayed) {
      // A concurrent send may have taken its place.
      const hasRecord = jobs.some((job) => job.id === id && job.committedAtMs >= sentAtMs)
      demand(
        hasRecord || (this.#lastCancelMs.get(id) ?? 0) >= sentAtMs,
        'LOST-JOB',
        () => `the delayed job ${value} was never published`,
      )
    }
  }
}
