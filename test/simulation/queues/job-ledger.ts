// What the producers sent, what the handlers did, and what the logs got. It checks the rules LOST-JOB and ABORTED-READ.

import type { RecordView } from '../../../src/formats/record/batch-reader.ts'
import { parseDeadLetter } from '../../../src/model/queues/dead-letter-format.ts'
import { demand } from '../invariants/violation.ts'
import { outcomeOf, type PartitionModel } from '../modelled/partition-model.ts'
import { recordId } from '../modelled/record-ids.ts'
import { type DeliveryLedger, type Job, jobName } from './delivery-ledger.ts'

export interface JobContent {
  readonly id: string
  readonly key: string
  readonly value: string
}

export interface JobLedgerOptions {
  /** The models of the partitions that the workers read. */
  readonly models: () => readonly PartitionModel[]
  readonly deliveries: Pick<DeliveryLedger, 'mayBeAccepted' | 'mayHaveFailed'>
  readonly onMark: (name: string) => void
}

const decoder = new TextDecoder()

export class JobLedger {
  readonly #options: JobLedgerOptions
  readonly #contents = new Map<string, JobContent>()
  /** The ids of the records that were sent without a delay and reported as written or committed. */
  readonly #acknowledged: string[] = []
  /** By job name, as is the next. */
  readonly #succeeded = new Set<string>()
  readonly #deadLetters = new Set<string>()

  constructor(options: JobLedgerOptions) {
    this.#options = options
  }

  newContent(key: string, valueLength: number): JobContent {
    const id = `j${this.#contents.size}`
    const content = { id, key, value: id.padEnd(valueLength) }
    this.#contents.set(id, content)
    return content
  }

  addAcknowledged(id: string): void {
    this.#acknowledged.push(id)
  }

  addSuccess(job: Job): void {
    this.#succeeded.add(jobName(job))
  }

  /** The broker writes the record of a timer, and must not change it. */
  checkStored(record: RecordView): void {
    const id = recordId(record)
    demand(this.#matches(id, record), 'LOST-JOB', () => `${id} is stored with another key or value`)
  }

  checkDelivered(job: Job): void {
    const record = this.#modelOf(job)?.record(job.offset) ?? null
    const outcome = record === null ? 'no replicated record' : outcomeOf(record)
    demand(outcome === 'committed', 'ABORTED-READ', () => `${jobName(job)} is delivered, but is ${outcome}`)
  }

  keyOf(job: Job): string {
    return this.#modelOf(job)!.record(job.offset)!.key
  }

  checkHandled(job: Job, value: string): void {
    const id = this.#modelOf(job)?.record(job.offset)?.id ?? ''
    demand(
      value === this.#contents.get(id)?.value,
      'LOST-JOB',
      () => `a handler got ${value.trimEnd()} as ${jobName(job)}, which is ${id}`,
    )
  }

  checkAccept(job: Job): void {
    const name = jobName(job)
    demand(this.#succeeded.has(name), 'LOST-JOB', () => `${name} is accepted, but no handler succeeded`)
  }

  addDeadLetter(letter: RecordView): void {
    const { deliveries, onMark } = this.#options
    const source = parseDeadLetter(letter)
    demand(source?.group != null, 'LOST-JOB', () => `the dead letter at ${letter.offset} names no source`)
    const job = { ...source!, group: source!.group! }
    const name = jobName(job)
    const model = this.#modelOf(job)
    const record = model?.record(job.offset) ?? null
    demand(
      record !== null && outcomeOf(record) === 'committed',
      'ABORTED-READ',
      () => `${name} has a dead letter, but is no committed record`,
    )
    demand(
      deliveries.mayHaveFailed(job),
      'LOST-JOB',
      () => `${name} has a dead letter, but attempts left and no reject`,
    )
    const isWhole = this.#matches(record!.id, letter) && recordId(letter) === record!.id
    demand(
      isWhole || (letter.value === null && model!.mayBeRemoved(record!)),
      'LOST-JOB',
      () => `the dead letter of ${name} lacks the key, value or headers of ${record!.id}`,
    )
    onMark(isWhole ? 'dead letter' : 'dead letter of a removed record')
    if (this.#deadLetters.has(name)) onMark('dead letter repeated')
    this.#deadLetters.add(name)
  }

  mayBeFinished(job: Job): boolean {
    return this.#options.deliveries.mayBeAccepted(job) || this.#deadLetters.has(jobName(job))
  }

  /** The first committed record that is neither accepted, a dead letter nor removed; null without one. */
  whyUnfinished(groups: readonly string[]): string | null {
    for (const [job, id, fate] of this.#fates(groups))
      if (fate === 'unfinished') return `${id} at ${jobName(job)} is not accepted, dead-lettered or deleted`
    return null
  }

  /** @returns how often each record id is committed. @throws InvariantViolation */
  checkAtRest(groups: readonly string[]): ReadonlyMap<string, number> {
    const why = this.whyUnfinished(groups)
    demand(why === null, 'LOST-JOB', () => why!)
    for (const [, , fate] of this.#fates(groups)) this.#options.onMark(`job ${fate}`)
    const counts = new Map<string, number>()
    for (const record of this.#options.models().flatMap((model) => model.records())) {
      if (outcomeOf(record) === 'committed') counts.set(record.id, (counts.get(record.id) ?? 0) + 1)
      else this.#options.onMark('aborted job')
    }
    for (const id of this.#acknowledged)
      demand(counts.has(id), 'LOST-JOB', () => `${id} was acknowledged, but is not committed in any log`)
    return counts
  }

  *#fates(groups: readonly string[]): Iterable<readonly [job: Job, id: string, fate: string]> {
    const { models, deliveries } = this.#options
    for (const model of models()) {
      for (const record of model.records()) {
        if (outcomeOf(record) !== 'committed') continue
        for (const group of groups) {
          const job = { group, topic: model.topic, partition: model.partition, offset: record.offset }
          if (deliveries.mayBeAccepted(job)) yield [job, record.id, 'accepted']
          else if (this.#deadLetters.has(jobName(job))) yield [job, record.id, 'dead-lettered']
          else yield [job, record.id, model.mayBeRemoved(record) ? 'removed' : 'unfinished']
        }
      }
    }
  }

  #matches(id: string, { key, value }: RecordView): boolean {
    const content = this.#contents.get(id)
    return (
      key !== null &&
      value !== null &&
      decoder.decode(key) === content?.key &&
      decoder.decode(value) === content.value
    )
  }

  #modelOf({ topic, partition }: Job): PartitionModel | undefined {
    return this.#options.models().find((model) => model.topic === topic && model.partition === partition)
  }
}
