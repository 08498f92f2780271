// Implements `vltava consume --queue`. A record is accepted only after it was written to stdout. Any other record that the command has
// acquired goes back to the queue without losing an attempt. A queue is a Kafka share group, and a worker is the client's member of one.
//
// A *dead letter* is a record that has failed for good. When it is replayed, it goes to a *retry topic* of its original topic (`retryOf`).
import { setImmediate as afterIo, setTimeout as delay } from 'node:timers/promises'
import { deferred } from '../../base/async/promises.ts'
import { plural } from '../../base/display.ts'
import {
  describePauseReason,
  type QueueDescription,
  type QueueTopic,
} from '../../client/admin/queues/queue-description.ts'
import { WITHOUT_POLICY } from '../../client/admin/queues/stored-options.ts'
import type { Client } from '../../client/client.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import type { QueueWorker } from '../../client/typed/workers/queue-worker.ts'
import { toVltavaError } from '../../model/errors.ts'
import { confirmedWrite } from '../terminal/confirmed-write.ts'
import { printToStderr, type Terminal } from '../terminal/terminal.ts'
import type { ParsedConsumeOptions } from './topic-reader.ts'

/** The most records of one topic that the command acquires at a time. Other workers cannot get them while a pager blocks stdout. */
const CONCURRENCY = 100
const POLL_INTERVAL_MS = 100

/** Where the queue starts in a topic that is new to it; null leaves that to its config. */
export type QueueStart = 'beginning' | 'end' | Date | null

export class QueueReader {
  readonly #client: Client
  readonly #queue: string
  readonly #options: ParsedConsumeOptions
  readonly #terminal: Terminal
  readonly #stop = new AbortController()
  readonly #notes = new Set<string>()
  /** The records for the next write. Their handlers wait for `written`, which stays pending if the write fails. */
  #batch = { records: [] as ConsumerRecord[], written: deferred<void>() }
  #writing: Promise<void> = Promise.resolve()
  #failure: { readonly thrown: unknown } | null = null
  // A record is taken when its handler starts, written when stdout has it, and confirmed when the queue has acknowledged its acceptance.
  #takenCount = 0
  #writtenCount = 0
  #confirmedCount = 0

  constructor(client: Client, queue: string, options: ParsedConsumeOptions, terminal: Terminal) {
    this.#client = client
    this.#queue = queue
    this.#options = options
    this.#terminal = terminal
  }

  /** Prints records until a limit or an interrupt, and leaves the queue. Returns whether all printed records were accepted. */
  async run(from: QueueStart): Promise<boolean> {
    const topics = await this.#chooseTopics()
    const workers = topics.map((topic) => this.#startWorker(topic, from))
    await this.#watch(workers, topics).catch((thrown: unknown) => this.#fail(thrown))
    this.#stop.abort()
    await this.#writing
    // The handlers of the last write must end first, or closing would give their records back.
    await afterIo()
    await Promise.all(workers.map((worker) => worker.close({ timeout: 0 })))
    const unconfirmed = this.#writtenCount - this.#confirmedCount
    if (unconfirmed > 0)
      printToStderr(
        this.#terminal,
        `vltava: the queue did not confirm ${plural(unconfirmed, 'printed record')}, and may deliver them again.`,
      )
    if (this.#failure !== null && !this.#terminal.interrupted.aborted) throw this.#failure.thrown
    return unconfirmed === 0
  }

  /** Adds the retry topics that the queue has, so that replayed dead letters are printed too. */
  async #chooseTopics(): Promise<readonly string[]> {
    const { topics } = this.#options
    const existing = await this.#describe().catch((thrown: unknown) => {
      if (toVltavaError(thrown).code === 'GROUP_ID_NOT_FOUND') return null
      throw thrown
    })
    if (this.#terminal.isErrorTty && existing !== null && existing.members.length > 0)
      this.#note(
        `queue ${this.#queue} has other members, which do not get the records that are printed here.`,
      )
    const retryTopics = (existing?.topics ?? []).filter(
      ({ retryOf }) => retryOf !== null && topics.includes(retryOf),
    )
    return [...new Set([...topics, ...retryTopics.map(({ topic }) => topic)])]
  }

  #startWorker(topic: string, from: QueueStart): QueueWorker {
    const { maxRecords } = this.#options
    const worker = this.#client
      .topic(topic, { key: bytes(), value: bytes(), tombstones: true })
      .work(this.#queue, ({ raw }) => this.#print(raw), {
        // Such a worker creates no topics, reads only this one, and leaves the choice of a dead-letter topic to the queue's other workers.
        ...{ [WITHOUT_POLICY]: true },
        from,
        concurrency: CONCURRENCY,
        limit: Number.isFinite(maxRecords) ? maxRecords : null,
        onAcknowledged: ({ type, outcome }) => {
          if (type === 'accept' && outcome === 'confirmed') this.#confirmedCount++
        },
      })
    worker.done.catch((thrown: unknown) => this.#fail(thrown))
    return worker
  }

  /**
   * The workers' handler. It resolves once the record is written to stdout, which accepts the record. It never rejects, because that would
   * count as a failed attempt; for a record that is not printed, it stays pending.
   */
  #print(record: ConsumerRecord): Promise<void> {
    if (this.#stop.signal.aborted || this.#takenCount === this.#options.maxRecords)
      return new Promise(() => {})
    this.#takenCount++
    const { records, written } = this.#batch
    // The first record of a batch schedules its write. Later ones join it until the write begins.
    if (records.push(record) === 1)
      this.#writing = this.#writing.then(() => this.#write()).catch((thrown: unknown) => this.#fail(thrown))
    return written.promise
  }

  async #write(): Promise<void> {
    const { records, written } = this.#batch
    this.#batch = { records: [], written: deferred() }
    if (this.#stop.signal.aborted) return
    // The result is false unless the operating system has accepted every byte before an interrupt.
    if (!(await confirmedWrite(this.#terminal, this.#options.render(records)))) return this.#stop.abort()
    this.#writtenCount += records.length
    written.resolve()
    if (this.#writtenCount === this.#options.maxRecords) this.#stop.abort()
  }

  /** Returns when the command should end, and reports what holds it up until then. */
  async #watch(workers: readonly QueueWorker[], topics: readonly string[]): Promise<void> {
    const signal = AbortSignal.any([this.#stop.signal, this.#terminal.interrupted])
    // The number of records taken at the previous check of the backlog; null if records were waiting then.
    let takenWhenQuiet: number | null = null
    for (let seenCount = 0; !signal.aborted; ) {
      await delay(POLL_INTERVAL_MS, null, { signal }).catch(() => {})
      for (const { live, progressing, lastError } of workers.map((worker) => worker.health()))
        if (live && !progressing && lastError !== null) this.#note(lastError.message)
      const isIdle = seenCount === this.#takenCount && this.#writtenCount === this.#takenCount
      seenCount = this.#takenCount
      if (!this.#options.exitAtEnd || !isIdle || signal.aborted) continue
      const state = await this.#backlog(workers, topics, signal).catch((thrown: unknown) => {
        if (signal.aborted || toVltavaError(thrown).retriable) return 'waiting'
        throw thrown
      })
      // Active records may be on their way to this command, so they get another interval to arrive.
      const hasEnded = state === 'empty' || (state === 'active' && takenWhenQuiet === this.#takenCount)
      if (hasEnded && this.#writtenCount === this.#takenCount) return
      takenWhenQuiet = state === 'waiting' ? null : seenCount
    }
  }

  /**
   * `waiting`: the queue may have records to deliver. `active`: it has only records that a worker has acquired. `empty`: it has neither.
   */
  async #backlog(
    workers: readonly QueueWorker[],
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<'waiting' | 'active' | 'empty'> {
    await Promise.all(workers.map((worker) => worker.ready({ signal })))
    const topics = (await this.#describe(signal)).topics.filter(({ topic }) => names.includes(topic))
    for (const topic of topics) this.#notePauses(topic)
    if (topics.some(({ waiting }) => waiting !== 0)) return 'waiting'
    return topics.some(({ active }) => active > 0) ? 'active' : 'empty'
  }

  #notePauses({ topic, policy, partitions }: QueueTopic): void {
    for (const { partition, pauseReason, blockedReason } of partitions)
      if (pauseReason !== null)
        this.#note(`${topic}/${partition} is paused, because ${describePauseReason(pauseReason, policy)}.`)
      else if (blockedReason !== undefined)
        this.#note(`${topic}/${partition} does not deliver its waiting records. ${blockedReason}`)
  }

  #describe(signal?: AbortSignal): Promise<QueueDescription> {
    return this.#client.admin.queues.describe(this.#queue, { countDelayedAndDead: false, signal })
  }

  /** Prints each note once. */
  #note(text: string): void {
    if (!this.#notes.has(text)) printToStderr(this.#terminal, `vltava: ${text}`)
    this.#notes.add(text)
  }

  #fail(thrown: unknown): void {
    this.#failure ??= { thrown }
    this.#stop.abort()
  }
}
