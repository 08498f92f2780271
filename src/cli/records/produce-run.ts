// Sends the parsed input of `vltava produce`, counts the outcomes, and prints the summary. A record that is refused does not stop the
// others. A cluster that does not take records ends the run, so that what is left can be sent later, in order. The run then prints a value
// for --lines with which the next run continues. A "copy" is a run whose input is the output of `consume --json`.
//
// A *timer* is a record that is published later, with --delay or --at. An error is *definite* if its record is certainly not stored;
// otherwise the outcome is unknown.
import { formatByteSize, formatCount, plural, printableLine } from '../../base/display.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../../client/common/records.ts'
import { Producer } from '../../client/producer/producer.ts'
import type { Delayed } from '../../client/producer/timer-record.ts'
import { TokenPositions } from '../../client/reads/token-positions.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import { formatSeconds, jsonLine, withFlagNames } from '../terminal/output.ts'
import { BlockedProducerReporter, ProgressLine, progressBar } from '../terminal/progress.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import type { InputBytes } from './input-bytes.ts'
import {
  adviceOn,
  HISTORY_ADVICE,
  type InputCheck,
  type LineSelection,
  type RemainingLines,
} from './line-selection.ts'
import { type InputRecord, type InputRecords, locationOf } from './record-reader.ts'
import type { IdKeepingSender } from './topic-copy.ts'
import type { UnknownRecords } from './unknown-records.ts'

const LISTED_FAILURES_MAX = 10
/** The producer's buffer limits only bytes, and a small record costs several times its size until its outcome. */
const IN_FLIGHT_RECORDS_MAX = 20_000
/** The run ends after so many failed records, whose lines it keeps in memory. */
const FAILURES_MAX = 100_000
/** If the input begins with so many wrong records, the options do not fit it. */
const LEADING_FAILURES_MAX = 100
/** The errors that refuse a record for its own sake. Any other ends the run, because the next records could overtake the failed one. */
const RECORD_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'RECORD_TOO_LARGE',
  'MESSAGE_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_ARGUMENT',
  'INVALID_VALUE',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'DUPLICATE_RESOURCE',
])
const PIPED_COPY_ADVICE =
  '"consume" prints partitions in another order each time, so a copy can be continued only from a dump that --file reads'
/** The JSON summary is held in memory until the end. Without --json, every id is printed. */
const JSON_TIMER_IDS_MAX = 100_000

export interface ProduceRunOptions {
  readonly topic: string
  /** The --partition for all records; if undefined, the record or the partitioner chooses. */
  readonly partition: number | undefined
  readonly terminal: Terminal
  readonly producer: Producer
  readonly source: Pick<InputBytes, 'file' | 'progress' | 'close'>
  readonly lines: LineSelection
  /** Whether the topic was replaced or recovered during the run. Absent if the input is there at once, so that the run is short. */
  readonly hasNewHistory?: (() => Promise<boolean>) | undefined
  /** Absent if the records get no offsets, in order, at which a later run could look for them. */
  readonly unknownRecords?: UnknownRecords | undefined
  /** Set with --keep-ids. It sends each record that has an id header as an append, so that the broker remembers the id. */
  readonly idSender?: IdKeepingSender | undefined
  readonly verb: 'sent' | 'acknowledged'
  readonly isJson: boolean
  /** From --delay or --at; null for records that are published at once. */
  readonly delayed?: Delayed | null
  /** The consistency token from --depends-on, attached to every record. */
  readonly dependsOn?: string | undefined
  readonly printsToken?: boolean | undefined
}

/** What is kept of a record until its outcome. `taken` has its number in --lines. */
interface SentRecord extends Pick<InputRecord, 'line' | 'element' | 'bytes'> {
  readonly taken: InputCheck
}

export class ProduceRun {
  readonly #options: ProduceRunOptions
  readonly #tokenBuilder: ConsistencyTokenBuilder | undefined
  readonly #startMs = performance.now()
  readonly #failureMessages: string[] = []
  readonly #timerIds: string[] = []
  /** Resolves when the ids of all timers so far are reported, in the order of the input. */
  #timersReported: Promise<void> = Promise.resolve()
  /** Wakes the reading of the input while too many records are in flight. */
  #onOutcome: (() => void) | null = null
  #hasSentTimer = false
  #hasSent = false
  /** No more input is read. The records in the producer are still sent, unless `#hasGivenUp` is set too. */
  #isStopped = false
  #hasGivenUp = false
  #isPipedCopy = false
  #acknowledgedCount = 0
  #acknowledgedBytes = 0
  /** The records that an earlier run has stored without learning of it. */
  #foundCount = 0
  #failedCount = 0
  #unknownOutcomeCount = 0

  constructor(options: ProduceRunOptions) {
    this.#options = options
    if (options.printsToken === true) this.#tokenBuilder = new ConsistencyTokenBuilder()
  }

  async run(input: InputRecords): Promise<number> {
    const { terminal, producer, source, lines, unknownRecords = null } = this.#options
    const { interrupted } = terminal
    const readsStdin = source.file === undefined
    const progress = new ProgressLine(terminal, () => this.#progressText(), { readsInput: readsStdin })
    const notice = new BlockedProducerReporter(producer, (line) => progress.printLine(line))
    const isTyped = readsStdin && terminal.isInputTty
    // A second Ctrl-C must not cut off the list of what is left. The close timeout bounds the wait, but nothing ends a read of a named pipe.
    // `requireGracefulStop` turns off the immediate exit on a second signal. `source.progress` is null for a file of unknown size, such as
    // a named pipe.
    if (readsStdin ? !isTyped : source.progress !== null)
      terminal.requireGracefulStop(() => {
        if (interrupted.aborted)
          progress.printLine('Waiting for the records in flight, to say which lines are left.')
      })
    let inputError: unknown = null
    let isAllRead = false
    try {
      isAllRead = await this.#sendAll(input)
    } catch (error) {
      if (!this.#isStopped) inputError = error
    }
    // After an interrupt the client closes the producer, so this flush ends within the close timeout.
    await this.#options.idSender?.flush()
    await producer.flush()
    await this.#timersReported
    notice.end()
    progress.end()
    // An interrupt may have ended the writer of a pipe early.
    const remaining = await lines.remaining(isAllRead && !(readsStdin && interrupted.aborted), unknownRecords)
    // POLICY_VIOLATION means that a key was erased in the source while it was copied, so the copy must be made anew.
    const mayContinue =
      !isTyped && !this.#isOneTimeCopy && toVltavaError(inputError).code !== 'POLICY_VIOLATION'
    const mayHaveStored = this.#acknowledgedCount + this.#unknownOutcomeCount > 0
    const mayHaveLost = mayHaveStored && (await this.#options.hasNewHistory?.()) === true
    this.#printSummary(mayContinue && !mayHaveLost ? remaining : null)
    if (mayHaveStored) await lines.markAsUsed()
    if (mayHaveLost) {
      printToStderr(
        terminal,
        `Acknowledged records may be gone, because the topic was deleted or the cluster was recovered during this run. ${HISTORY_ADVICE}.`,
      )
      return EXIT.failed
    }
    const hasLinesLeft = remaining.lines !== '' || remaining.unknownLines !== ''
    if (hasLinesLeft)
      for (const advice of this.#adviceOn(remaining, { mayHaveStored, mayContinue }))
        printToStderr(terminal, advice)
    else if (interrupted.aborted) printToStderr(terminal, 'No record of the input is left to send.')
    if (terminal.isOutputClosed() && !isAllRead) {
      printToStderr(terminal, 'The run has ended early, because its standard output was closed.')
      return EXIT.failed
    }
    if (interrupted.aborted) return EXIT.interrupted
    if (inputError !== null) throw inputError
    return this.#failedCount > 0 ? EXIT.failed : EXIT.done
  }

  /** Whether this is a copy that no later run can continue. With --keep-ids, it could not look up the records whose outcome is unknown. */
  get #isOneTimeCopy(): boolean {
    return this.#isPipedCopy || this.#options.idSender !== undefined
  }

  #adviceOn(
    remaining: RemainingLines,
    { mayHaveStored, mayContinue }: { readonly mayHaveStored: boolean; readonly mayContinue: boolean },
  ): readonly string[] {
    const { acks } = this.#options.producer
    if (!mayHaveStored) return ['Nothing was stored by this run, so repeating it makes no doubles.']
    if (this.#isOneTimeCopy) {
      const reason = this.#options.idSender === undefined ? ` ${PIPED_COPY_ADVICE}.` : ''
      return [`The copy is incomplete, so delete it and start over.${reason}`]
    }
    const weakAcks =
      acks === 'all'
        ? []
        : [`With --acks ${acks}, a failing broker can also lose records that are not listed.`]
    return mayContinue ? [...weakAcks, ...adviceOn(remaining)] : []
  }

  /** Returns false if it has stopped before the end of the input. */
  async #sendAll(input: InputRecords): Promise<boolean> {
    const { terminal, lines, source, unknownRecords, partition } = this.#options
    for await (const records of input) {
      for (const read of records) {
        if (this.#isStopped || terminal.interrupted.aborted) return false
        const { line, element, bytes, record, problem } = read
        this.#isPipedCopy ||= read.sourceTopic !== undefined && source.file === undefined
        if (this.#isPipedCopy && lines.isContinuation) throw new UsageError(`--lines: ${PIPED_COPY_ADVICE}`)
        const taken = lines.take(read)
        if (taken === null) continue
        const sent = { line, element, bytes, taken }
        // `isStored` is true for a line whose outcome the earlier run did not learn, and whose record this run has found in the topic.
        if (record === null) this.#recordFailure(sent, { message: problem ?? '', definite: true })
        else if (unknownRecords?.isStored(taken.line, record, partition) === true) this.#foundCount++
        else {
          // Most records need not wait, and an `await` for each would double the time.
          const waiting = this.#send(record, sent)
          if (waiting !== undefined) await waiting
        }
      }
      if (lines.isDone) break
      while (this.#options.producer.bufferedRecords > IN_FLIGHT_RECORDS_MAX)
        await new Promise<void>((resolve) => {
          this.#onOutcome = resolve
        })
    }
    lines.requireAllFound()
    return true
  }

  /** Returns a promise only if the next record must wait for it. */
  #send(record: NonNullable<InputRecord['record']>, sent: SentRecord): Promise<void> | undefined {
    const { topic, partition = record.partition, producer, dependsOn, delayed, idSender } = this.#options
    const { key, value, headers, timestampMs } = record
    const message = { topic, partition, key, value, headers, timestampMs, dependsOn }
    this.#hasSent = true
    if (delayed) return this.#sendDelayed(message, delayed, sent)
    const settled: OnSettled = (error, receipt) => {
      if (receipt !== null) this.#tokenBuilder?.add(receipt)
      // A null receipt tells it that the outcome is unknown.
      if (error?.definite !== true) this.#options.unknownRecords?.note(receipt)
      this.#recordOutcome(error, sent)
    }
    if (idSender !== undefined) return idSender.enqueue(message, sent.bytes, settled)
    return producer.enqueue(message, settled) ? undefined : this.#sendWhenWritable(message, settled)
  }

  async #sendWhenWritable(message: ProducerRecord, settled: OnSettled): Promise<void> {
    const { producer } = this.#options
    // The delivery timeout bounds this wait, and `enqueue` reports a closed producer.
    do await producer.writable().catch(() => {})
    while (!producer.enqueue(message, settled))
  }

  /** Sends the record as a timer, and reports the timer's id once it is acknowledged. */
  async #sendDelayed(record: ProducerRecord, delayed: Delayed, read: SentRecord): Promise<void> {
    const { producer } = this.#options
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

  #recordOutcome(error: VltavaError | null, read: SentRecord): void {
    this.#onOutcome?.()
    this.#onOutcome = null
    if (error === null) {
      this.#acknowledgedCount++
      this.#acknowledgedBytes += read.bytes
      return
    }
    this.#recordFailure(read, error)
    if (RECORD_ERRORS.has(error.code)) return
    // After a denial, the records in flight are about to be denied too. After an interrupt, they still get the close timeout.
    if (error.code === 'TOPIC_AUTHORIZATION_FAILED' || error.code === 'CLOSED') this.#stop()
    else this.#giveUp(read, error)
  }

  /** Drops the buffered records. If the cluster came back for them, the next run would store older records of their keys after them. */
  #giveUp(read: SentRecord, cause: VltavaError): void {
    if (this.#hasGivenUp) return
    this.#hasGivenUp = true
    if (this.#failedCount > LISTED_FAILURES_MAX) this.#listFailure(read, cause.message)
    this.#stop()
    const dropped = new VltavaError('CLOSED', 'An earlier record has failed.')
    this.#options.idSender?.discard(dropped)
    Producer.discard(this.#options.producer, dropped)
  }

  #recordFailure(read: SentRecord, { message, definite }: Pick<VltavaError, 'message' | 'definite'>): void {
    this.#options.lines.fail(read.taken, definite)
    if (++this.#failedCount >= this.#failuresMax) this.#stop()
    if (!definite) this.#unknownOutcomeCount++
    if (this.#failedCount <= LISTED_FAILURES_MAX && !this.#hasGivenUp) this.#listFailure(read, message)
  }

  get #failuresMax(): number {
    return this.#hasSent ? FAILURES_MAX : LEADING_FAILURES_MAX
  }

  #listFailure(read: SentRecord, message: string): void {
    this.#failureMessages.push(`${locationOf(read)}: ${withFlagNames(message)}`)
  }

  #stop(): void {
    this.#isStopped = true
    this.#options.source.close()
  }

  #progressText(): string {
    const { progress } = this.#options.source
    const bar = progress === null ? '' : `${progressBar(progress.fraction)} `
    if (progress?.isVerifying === true) return `${bar}verifying the gzip data`
    const elapsedMs = Math.max(1, performance.now() - this.#startMs)
    return `${bar}${formatCount(this.#acknowledgedCount)} acknowledged, ${formatCount((this.#acknowledgedCount * 1_000) / elapsedMs)} records/s`
  }

  #printSummary(remaining: RemainingLines | null): void {
    const { terminal, verb, isJson, delayed } = this.#options
    const elapsedMs = Math.max(1, performance.now() - this.#startMs)
    for (const failure of this.#failureMessages) printToStderr(terminal, failure)
    if (this.#failedCount > this.#failureMessages.length)
      printToStderr(
        terminal,
        `... and ${plural(this.#failedCount - this.#failureMessages.length, 'more failed record')}`,
      )
    if (this.#failedCount >= this.#failuresMax)
      printToStderr(
        terminal,
        `The input was read no further after ${plural(this.#failuresMax, 'failed record')}.`,
      )
    if (this.#foundCount > 0)
      printToStderr(
        terminal,
        `The earlier run had stored ${plural(this.#foundCount, 'more record')} than it knew.`,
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
    const token = this.#tokenBuilder?.text()
    if (isJson) {
      terminal.stdout.write(
        jsonLine({
          records: this.#acknowledgedCount,
          bytes: this.#acknowledgedBytes,
          seconds: elapsedMs / 1_000,
          recordsPerSecond: rate,
          failed: this.#failedCount,
          failedUnknown: this.#unknownOutcomeCount,
          lines: remaining?.lines || undefined,
          unknownLines: remaining?.unknownLines || undefined,
          token,
          timerIds: delayed ? this.#timerIds : undefined,
        }),
      )
    } else if (token !== undefined) terminal.stdout.write(`${token}\n`)
  }
}

/** Builds a consistency token for all acknowledged records, from the highest offset per partition and leader epoch. */
class ConsistencyTokenBuilder {
  readonly #highestOffsetReceipts = new Map<string, Receipt>()

  add(receipt: Receipt): void {
    const key = `${receipt.partition}/${receipt.leaderEpoch}`
    if (receipt.offset > (this.#highestOffsetReceipts.get(key)?.offset ?? -1))
      this.#highestOffsetReceipts.set(key, receipt)
  }

  /** Throws TOKEN_TOO_LARGE if the consistency token would not fit in a cookie. */
  text(): string {
    const positions = new TokenPositions()
    for (const { token } of this.#highestOffsetReceipts.values()) positions.addToken(token)
    return positions.token()
  }
}
