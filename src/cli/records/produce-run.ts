// Sends the parsed input of `vltava produce`, counts the outcomes, and prints the summary. A record that fails does not stop the others.
import { printableLine } from '../../base/printable.ts'
import type { OnSettled, ProducerRecord } from '../../client/common/records.ts'
import type { Producer } from '../../client/producer/producer.ts'
import type { Delayed } from '../../client/producer/timer-record.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import { BlockedProducerReporter } from '../terminal/blocked-producer-reporter.ts'
import { withFlagNames } from '../terminal/flag-names.ts'
import { formatByteSize, formatCount, formatSeconds, jsonLine, plural } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress-line.ts'
import { EXIT, printToStderr, type Terminal } from '../terminal/terminal.ts'
import type { IdKeepingSender } from './indexed-copy.ts'
import type { InputRecord } from './record-reader.ts'
import type { ConsistencyTokenBuilder } from './tokens.ts'

const LISTED_FAILURES_MAX = 10
/** The JSON summary is held in memory until the end. Without --json, every id is printed. */
const JSON_TIMER_IDS_MAX = 100_000

export interface ProduceRunOptions {
  readonly topic: string
  /** The --partition for all records; if undefined, the record or the partitioner chooses. */
  readonly partition: number | undefined
  readonly terminal: Terminal
  readonly producer: Producer
  /** Set with --keep-ids. It sends each record that has an id header as an append, so that the broker remembers the id. */
  readonly idSender?: IdKeepingSender | undefined
  readonly verb: 'sent' | 'acknowledged'
  readonly isJson: boolean
  /** From --delay or --at; null for records that are published at once. */
  readonly delayed?: Delayed | null
  /** The consistency token from --depends-on, attached to every record. */
  readonly dependsOn?: string | undefined
  /** Collects the acknowledged offsets into the consistency token that --print-token prints. */
  readonly tokenBuilder?: ConsistencyTokenBuilder | undefined
}

type InputLocation = Pick<InputRecord, 'line' | 'element'>

export class ProduceRun {
  readonly #options: ProduceRunOptions
  readonly #startMs = performance.now()
  readonly #failureMessages: string[] = []
  readonly #timerIds: string[] = []
  /** Resolves when the ids of all timers so far are reported, in the order of the input. */
  #timersReported: Promise<void> = Promise.resolve()
  #hasSentTimer = false
  #acknowledgedCount = 0
  #acknowledgedBytes = 0
  #failedCount = 0
  #unknownOutcomeCount = 0

  constructor(options: ProduceRunOptions) {
    this.#options = options
  }

  async run(input: AsyncIterable<readonly InputRecord[]>): Promise<number> {
    const { terminal, producer } = this.#options
    const { interrupted } = terminal
    const progress = new ProgressLine(terminal, () => this.#progressText(), { readsInput: true })
    const notice = new BlockedProducerReporter(producer, (line) => progress.printLine(line))
    let inputError: unknown = null
    try {
      for await (const records of input) {
        for (const record of records) await this.#send(record)
        if (interrupted.aborted) break
      }
    } catch (error) {
      inputError = error
    }
    // After an interrupt the client closes the producer, so this flush ends within the close timeout.
    await this.#options.idSender?.flush()
    await producer.flush()
    await this.#timersReported
    notice.end()
    progress.end()
    this.#printSummary()
    if (interrupted.aborted) return EXIT.interrupted
    if (inputError !== null) throw inputError
    return this.#failedCount > 0 ? EXIT.failed : EXIT.done
  }

  async #send({ line, element, bytes, record, problem }: InputRecord): Promise<void> {
    if (record === null) {
      this.#recordFailure({ line, element }, { message: problem ?? '', definite: true })
      return
    }
    const { topic, partition, producer, terminal, dependsOn, tokenBuilder, delayed, idSender } = this.#options
    const message = { ...record, topic, partition: partition ?? record.partition, dependsOn }
    if (delayed) return await this.#sendDelayed(message, delayed, { line, element, bytes })
    const settled: OnSettled = (error, receipt) => {
      if (receipt !== null) tokenBuilder?.add(receipt)
      this.#recordOutcome(error, { line, element, bytes })
    }
    if (idSender !== undefined) return await idSender.enqueue(message, bytes, settled)
    try {
      while (!producer.enqueue(message, settled)) {
        if (terminal.interrupted.aborted) return
        await producer.writable()
      }
    } catch (thrown) {
      this.#recordOutcome(toVltavaError(thrown), { line, element, bytes })
    }
  }

  /** Sends the record as a timer, and reports the timer's id once it is acknowledged. */
  async #sendDelayed(
    record: ProducerRecord,
    delayed: Delayed,
    read: InputLocation & { readonly bytes: number },
  ): Promise<void> {
    const { producer, terminal } = this.#options
    if (terminal.interrupted.aborted) return
    if (this.#hasSentTimer && delayed.timerId !== undefined)
      return this.#recordFailure(read, { message: '--timer-id names only the first record.', definite: true })
    this.#hasSentTimer = true
    // The input of --input json has timestamps, which a delayed record cannot keep.
    const sending = producer.send({ ...record, timestampMs: undefined }, delayed).then(
      (timerId) => {
        this.#recordOutcome(null, read)
        return timerId
      },
      (thrown: unknown) => this.#recordOutcome(toVltavaError(thrown), read),
    )
    this.#timersReported = this.#timersReported.then(async () => {
      const timerId = await sending
      if (typeof timerId === 'string') this.#reportTimer(timerId)
    })
    // If the buffer stays full, the sends report that themselves.
    await producer.writable().catch(() => {})
  }

  #reportTimer(timerId: string): void {
    const { terminal, isJson } = this.#options
    if (!isJson) terminal.stdout.write(`${printableLine(timerId)}\n`)
    else if (this.#timerIds.length < JSON_TIMER_IDS_MAX) this.#timerIds.push(timerId)
  }

  #recordOutcome(error: VltavaError | null, read: InputLocation & { readonly bytes: number }): void {
    if (error === null) {
      this.#acknowledgedCount++
      this.#acknowledgedBytes += read.bytes
      return
    }
    this.#recordFailure(read, error)
  }

  #recordFailure(
    { line, element }: InputLocation,
    { message, definite }: Pick<VltavaError, 'message' | 'definite'>,
  ): void {
    this.#failedCount++
    if (!definite) this.#unknownOutcomeCount++
    if (this.#failureMessages.length === LISTED_FAILURES_MAX) return
    const location = element === undefined ? `line ${line}` : `line ${line}, array element ${element}`
    this.#failureMessages.push(`${location}: ${withFlagNames(message)}`)
  }

  #progressText(): string {
    const elapsedMs = Math.max(1, performance.now() - this.#startMs)
    return `${formatCount(this.#acknowledgedCount)} acknowledged, ${formatCount((this.#acknowledgedCount * 1_000) / elapsedMs)} records/s`
  }

  #printSummary(): void {
    const { terminal, verb, isJson, tokenBuilder, delayed } = this.#options
    const elapsedMs = Math.max(1, performance.now() - this.#startMs)
    for (const failure of this.#failureMessages) printToStderr(terminal, failure)
    if (this.#failedCount > this.#failureMessages.length)
      printToStderr(
        terminal,
        `... and ${plural(this.#failedCount - this.#failureMessages.length, 'more failed record')}`,
      )
    const rate = (this.#acknowledgedCount * 1_000) / elapsedMs
    const failed =
      this.#failedCount === 0
        ? ''
        : `; ${formatCount(this.#failedCount)} failed, of which ${formatCount(this.#unknownOutcomeCount)} may still appear`
    printToStderr(
      terminal,
      `${plural(this.#acknowledgedCount, delayed ? 'delayed record' : 'record')} ${verb}, ${formatByteSize(this.#acknowledgedBytes)} in ${formatSeconds(elapsedMs)} (${formatCount(rate)} records/s)${failed}`,
    )
    const token = tokenBuilder?.text()
    if (isJson) {
      const summary = {
        records: this.#acknowledgedCount,
        bytes: this.#acknowledgedBytes,
        seconds: elapsedMs / 1_000,
        recordsPerSecond: rate,
      }
      const failures = { failed: this.#failedCount, failedUnknown: this.#unknownOutcomeCount }
      const timerIds = delayed ? this.#timerIds : undefined
      terminal.stdout.write(jsonLine({ ...summary, ...failures, token, timerIds }))
    } else if (token !== undefined) terminal.stdout.write(`${token}\n`)
  }
}
