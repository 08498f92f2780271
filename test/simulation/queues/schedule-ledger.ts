// Checks the history of each schedule in the timer topic against its runs in the target (JOB-06). The schedules never change their
// pattern and skip no late run, so a due time may only be left by publishing it.

import type { RecordView } from '../../../src/formats/record/batch-reader.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../../src/model/timers.ts'
import { demand } from '../invariants/violation.ts'
import { type ModelRecord, outcomeOf, type PartitionModel } from '../modelled/partition-model.ts'

const TOPIC_ID_BYTES = 22
const decoder = new TextDecoder()

interface Seen {
  readonly id: string
  readonly model: PartitionModel
  readonly offset: number
  /** null for a tombstone. */
  readonly dueMs: number | null
}

export class ScheduleLedger {
  readonly #onMark: (name: string) => void
  readonly #timers: Seen[] = []
  readonly #runs: Seen[] = []

  constructor(onMark: (name: string) => void) {
    this.#onMark = onMark
  }

  addTimer(model: PartitionModel, { key, value, offset }: RecordView): void {
    const id = decoder.decode(key!.subarray(TOPIC_ID_BYTES))
    this.#timers.push({ id, model, offset, dueMs: value && Buffer.from(value).readUIntBE(1, 6) })
  }

  /** @param latestMs the latest time that the clocks of the cluster can have shown */
  addRun(model: PartitionModel, { headers, offset }: RecordView, latestMs: number): void {
    const text = (name: string): string => decoder.decode(headers.find(({ key }) => key === name)!.value!)
    const id = text(PUBLISHED_TIMER_HEADERS.id)
    const dueMs = Number(text(PUBLISHED_TIMER_HEADERS.due))
    demand(dueMs <= latestMs, 'EARLY', () => `schedule ${id} runs ${dueMs - latestMs} ms before it is due`)
    this.#runs.push({ id, model, offset, dueMs })
  }

  runsCount(id: string): number {
    return committed(this.#runs, id).length
  }

  /** Call it when no transaction is open. */
  checkAtRest(id: string): void {
    const runs = committed(this.#runs, id).map(({ dueMs }) => dueMs!)
    const check = (isRight: boolean, problem: string): void =>
      demand(isRight, 'SCHEDULE', () => `schedule ${id} ${problem}; its runs are ${runs.join(', ')}`)
    for (const [i, dueMs] of runs.entries())
      check(dueMs > (runs[i - 1] ?? 0), `repeats or goes back to ${dueMs}`)
    const timers = committed(this.#timers, id)
    let pendingMs: number | null = null
    for (const [i, { dueMs, transaction, offset }] of timers.entries()) {
      const next = timers[i + 1]
      // The cancellation at the end of the run.
      if (dueMs === null && transaction === null) break
      if (dueMs === null) check(next?.dueMs != null, `has no pending timer after offset ${offset}`)
      // A record that is replaced before its marker is never pending.
      else if (next === undefined || transaction === null || transaction.markerOffset < next.offset) {
        if (pendingMs !== null && dueMs > pendingMs)
          check(runs.includes(pendingMs), `loses the run ${pendingMs} at offset ${offset}`)
        pendingMs = dueMs
      }
    }
    if (runs.length > 1) this.#onMark('JOB-06 schedule ran again')
  }
}

function committed(all: readonly Seen[], id: string): (ModelRecord & Pick<Seen, 'dueMs'>)[] {
  return all
    .filter((seen) => seen.id === id)
    .map(({ model, offset, dueMs }) => ({ ...model.record(offset)!, dueMs }))
    .filter((record) => outcomeOf(record) === 'committed')
}
