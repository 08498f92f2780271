// The `tx` that a worker with `exactlyOnce` passes to one attempt of its handler. It only checks and buffers the handler's records. The
// worker writes them in a real transaction after the attempt has succeeded, so a failed attempt leaves nothing to abort.

import { recordSizeBytes } from '../../formats/record/batch-builder.ts'
import type { CompressionType } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { isNonNegativeInteger, refuseOptions } from '../common/options.ts'
import type { ProducerRecord } from '../common/records.ts'
import { parseToken, requireSameCluster } from '../common/token.ts'
import {
  checkRecordFields,
  copyCallerBytes,
  invalidFieldError,
  toRecordInput,
  withDependsOnHeader,
} from '../producer/record-input.ts'
import { type Delayed, type TimerAddress, toCancellationRecord } from '../producer/timer-record.ts'
import type { OutputChecker } from './output-checker.ts'
import { PendingWrites, sendIn, type TransactionWriter } from './pending-writes.ts'
import type { WorkerTransaction } from './transaction.ts'

/** The memory of a buffered record's objects. */
const RECORD_OVERHEAD_BYTES = 256

export interface AttemptOutputOptions {
  readonly context: ClientContext
  readonly checker: OutputChecker
  readonly codecs: readonly CompressionType[]
  readonly maxBytes: number
}

export class AttemptOutput implements WorkerTransaction, TransactionWriter {
  readonly writes = new PendingWrites()
  readonly #options: AttemptOutputOptions
  readonly #records: ProducerRecord[] = []
  #bytes = 0

  constructor(options: AttemptOutputOptions) {
    this.#options = options
  }

  /** Runs the attempt and waits for its sends. Throws what it throws, or else the error of its first failed send. */
  async collect(
    attempt: (tx: WorkerTransaction) => unknown,
  ): Promise<{ readonly records: readonly ProducerRecord[]; readonly bytes: number }> {
    try {
      await attempt(this)
    } finally {
      this.writes.close()
    }
    if (!this.writes.isSettled) await this.writes.settled()
    this.writes.throwIfFailed()
    return { records: this.#records, bytes: this.#bytes }
  }

  send(record: ProducerRecord, options: Delayed): Promise<string>
  send(record: ProducerRecord): Promise<void>
  send(record: ProducerRecord, options?: Delayed): Promise<unknown> {
    return sendIn(this, this.#options.context.environment, record, options)
  }

  cancelTimer(timer: TimerAddress, extra?: unknown): Promise<void> {
    return this.writes.track(async () => {
      refuseOptions(extra, 'tx.cancelTimer')
      await this.write(toCancellationRecord(timer, this.#options.context.environment))
    })
  }

  write(input: ProducerRecord): Promise<undefined> {
    const { context, checker, codecs, maxBytes } = this.#options
    const { cpu } = context.environment
    checkRecordFields(input)
    const { topic, partition, timestampMs, dependsOn = null } = input
    // Without a timestamp, the record gets the time of its commit.
    let record = copyCallerBytes(toRecordInput(input, cpu, 0), input)
    if (!isNonNegativeInteger(record.timestampMs))
      throw invalidFieldError('timestampMs', 'an integer from 0', timestampMs)
    if (dependsOn !== null) {
      const positions = parseToken(dependsOn)
      requireSameCluster(positions, context.metadata.view.clusterId!)
      record = withDependsOnHeader(positions, record, cpu)
    }
    const recordBytes = recordSizeBytes(record)
    this.#bytes += recordBytes + RECORD_OVERHEAD_BYTES
    if (this.#bytes > maxBytes) {
      const detail = `The output of one attempt exceeds ${maxBytes} bytes. Send less for each record, or raise the option maxBuffered.`
      throw new VltavaError('BUFFER_FULL', detail, { retriable: false })
    }
    this.#records.push({
      topic,
      partition,
      timestampMs,
      key: record.key,
      value: record.value,
      headers: record.headers,
    })
    const output = { topic, partition, record, recordBytes, codecs }
    return topic === TIMERS_TOPIC ? checker.checkTimer(output) : checker.check(output)
  }

  async writeAll(records: readonly ProducerRecord[]): Promise<undefined> {
    // The async function turns a throw into a rejection, so that the checks of the earlier records stay handled.
    await Promise.all(records.map(async (record) => await this.write(record)))
  }
}
