// The clients of a run with keys, and the order of its checks once the faults are over.
import { KeyTail } from '../../../src/core/keys/key-tail.ts'
import { readBatchHeader, readRecords } from '../../../src/formats/record/batch-reader.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { KeyIndexBudget } from '../../../src/io/storage/keys/key-index-memory.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import type { RunningNodeView, SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { LogObserver } from '../modelled/log-observer.ts'
import { LoadDriver, type ModelledLoad, POLL_MS } from '../modelled/modelled-load.ts'
import type { PartitionModel } from '../modelled/partition-model.ts'
import { recordId } from '../modelled/record-ids.ts'
import { randomMessageDelayMs } from '../run/message-delays.ts'
import { sleep } from '../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import { compactOften } from '../transactions/operators.ts'
import { AppendLedger } from './append-ledger.ts'
import { decodeText, KEYS, type KeyContext, type KeyLoadOptions } from './key-context.ts'
import { KeyEraser } from './key-eraser.ts'
import { KeyFaults } from './key-faults.ts'
import { KeyLog } from './key-log.ts'
import { ACCOUNTS, CLOCK_STEP_MS, ERASE_MAX_LAG_MS, EVENTS } from './key-plan.ts'
import { KeyFollower, readAnywhere, readReplica, TableReader } from './key-readers.ts'
import { KeyWriter } from './key-writer.ts'
import { readLinearizably } from './linearizable-reader.ts'

const WRITERS = ['writer-1', 'writer-2', 'writer-3']
const DELAYING_FAULTS = ['clock', 'full-disk', 'bit-flip', 'dead-flip']
/** A broker notices a step of its clock within ten seconds. */
const LATE_ERASURE_WAIT_MS = 12_000

export class KeyLoad implements ModelledLoad {
  readonly cleanedTopic = ACCOUNTS
  readonly #context: KeyContext
  readonly #driver: LoadDriver
  readonly #faults: KeyFaults
  readonly #observer: LogObserver
  readonly #table: TableReader
  readonly #cpu = createNodeCpu()
  readonly #logs = new Map<PartitionModel, KeyLog>()
  /** By the name of the write. */
  readonly #writers = new Map<string, SimulatedClient>()

  constructor(options: KeyLoadOptions) {
    const { onMark } = options
    this.#driver = new LoadDriver(options)
    this.#faults = new KeyFaults(options)
    this.#observer = new LogObserver({ onMark, onBatch: ({ model }, batch) => this.#onBatch(model, batch) })
    const partitions = new Map(
      KEYS.map((key) => [key, partitionForKey(Buffer.from(key), options.topic.partitions)]),
    )
    const partitionOf = (topic: string, key: string): number =>
      topic === ACCOUNTS ? partitions.get(key)! : 0
    this.#context = {
      ...options,
      appends: new AppendLedger(onMark),
      tokens: new Map(),
      partitionOf,
      logOf: (topic, key) => this.#logOf(this.#observer.model(topic, partitionOf(topic, key))!),
      newName: (writer) => {
        const name = `w${this.#writers.size}`
        this.#writers.set(name, writer)
        return name
      },
    }
    this.#table = new TableReader(this.#context)
    const delays = options.random('message-delays')
    options.network.messageDelayMs = () => randomMessageDelayMs(delays)
  }

  /** Has the internal topics created before an operator can remove the brokers that they need. */
  async prepare({ client, clock }: SimulatedClient): Promise<void> {
    if (!this.#context.keys.hasTransactions) return
    const cancel = (): Promise<void> =>
      client.transaction((tx) => tx.cancelTimer({ topic: ACCOUNTS, timerId: 'none' }), {
        timeoutMs: REQUEST_TIMEOUT_MS,
      })
    while ((await this.#whyFails(cancel)) !== null) await sleep(clock, POLL_MS)
    if (!this.#context.keys.hasErasures) return
    // An erasure is complete only after a compaction of the timers. Segments age by the monotonic clock, which takes no steps.
    while ((await this.#whyFails(() => compactOften(client, TIMERS_TOPIC))) !== null)
      await sleep(clock, POLL_MS)
  }

  async run(): Promise<void> {
    const context = this.#context
    const driver = this.#driver
    const follower = new KeyFollower(context)
    const eraser = context.keys.hasErasures ? new KeyEraser(context) : null
    const done = new AbortController()
    const following = follower.run(done.signal).catch(context.onFailure)
    await Promise.all([
      ...WRITERS.map((name) =>
        driver.supervise({ role: 'writer', name, isDone: context.isStopping }, (process, random) =>
          new KeyWriter(context, process, random).run(),
        ),
      ),
      readAnywhere(context),
      readLinearizably(context),
      this.#table.run(),
      this.#faults.run(),
      eraser?.run(),
    ])
    await this.#awaitTransactions()
    if (eraser !== null)
      for (let ms = 0; ms < ERASE_MAX_LAG_MS; ms += CLOCK_STEP_MS) this.#faults.stepClocks()
    // These writes also make the brokers trust their clocks again.
    await this.#checkWritesSucceed()
    if (eraser !== null) await this.#awaitErasures(eraser)
    await driver.settle('PROGRESS', () => follower.whyBehind())
    done.abort()
    await following
  }

  observe(changed: readonly RunningNodeView[]): void {
    for (const node of changed) this.#observer.observe(node)
    if (!this.#context.keys.isCompacted) return
    for (const { model, partition } of this.#observer.replicas(changed)) {
      const log = this.#logs.get(model)
      if (log !== undefined)
        log.compactedBelow = Math.max(log.compactedBelow, partition.log.compaction.compactedBelow)
    }
  }

  checkFiles(nodes: readonly RunningNodeView[]): void {
    this.#observer.checkFiles(nodes)
    const { onMark, plan } = this.#context
    const tailEntriesMax = new KeyIndexBudget(plan.settings['key.index.max.bytes']!).entriesMaxOf(
      new KeyTail(0),
    )
    for (const { partition } of this.#observer.replicas(nodes))
      for (const { header } of partition.keyIndex?.runs ?? []) {
        if (header.count > tailEntriesMax) onMark('run files merged')
        if (header.cleanedBelow > 0) onMark('run file rebuilt after compaction')
      }
  }

  async checkAtRest(): Promise<void> {
    const context = this.#context
    await this.#awaitTransactions()
    const reader = context.cluster.client()
    await this.#retryUntilSettled(async () => {
      for (const replica of this.#observer.replicas(context.cluster.runningNodes())) {
        const why = isWritten(replica.model) ? await readReplica(context, reader, replica) : null
        if (why !== null) return why
      }
      return null
    })
    for (const table of [this.#table, new TableReader(context)])
      await this.#retryUntilSettled(() => table.checkAtEnd())
  }

  /** Writes few keys, so that the checks at rest see the others as the faults left them. */
  async #checkWritesSucceed(): Promise<void> {
    const context = this.#context
    const writer = new KeyWriter(context, this.#driver.process, context.random('last-writer'))
    for (let partition = 0; partition < context.topic.partitions; partition++) {
      const [key, heldKey] = KEYS.filter((one) => context.partitionOf(ACCOUNTS, one) === partition)
      await this.#retryUntilSettled(() =>
        context.keys.hasTransactions ? writer.updateDuringTransaction(heldKey!, key!) : writer.update(key!),
      )
    }
    for (const topic of [ACCOUNTS, EVENTS])
      await this.#retryUntilSettled(() => writer.appendAtEnd(topic, KEYS[0]!))
  }

  /** With a wrong clock, or after a failed rewrite, a replica waits for longer than a run lasts. */
  async #awaitErasures(eraser: KeyEraser): Promise<void> {
    const { faults, clocksAheadMs } = this.#context.plan
    const { clock } = this.#driver.process
    const mayBeLate = clocksAheadMs !== undefined || faults.some((fault) => DELAYING_FAULTS.includes(fault))
    const giveUpAtMs = mayBeLate ? clock.monotonicMs() + LATE_ERASURE_WAIT_MS : Number.POSITIVE_INFINITY
    await this.#retryUntilSettled(async () => clock.monotonicMs() < giveUpAtMs && (await eraser.whyPending()))
  }

  #awaitTransactions(): Promise<void> {
    return this.#driver.settle('HANGING', () =>
      this.#observer.whyUnfinished(this.#context.cluster.runningNodes()),
    )
  }

  #retryUntilSettled(attempt: () => Promise<unknown>): Promise<void> {
    return this.#driver.settle('PROGRESS', () => this.#whyFails(attempt))
  }

  /** @param attempt fails with an error, or by returning the reason */
  #whyFails(attempt: () => Promise<unknown>): Promise<string | null> {
    return attempt().then(
      (why) => (typeof why === 'string' ? why : null),
      (error: unknown) => tolerate(this.#context, 'driver', error).message,
    )
  }

  #onBatch(model: PartitionModel, batch: Uint8Array): void {
    const { isControl, leaderEpoch, producerId } = readBatchHeader(batch, 0)
    if (isControl || !isWritten(model)) return
    const views = readRecords(batch, { cpu: this.#cpu })
    const records = views.map(({ offset, key, value }) => ({
      offset,
      leaderEpoch,
      key: decodeText(key)!,
      value: decodeText(value),
    }))
    const name = records[0]!.value?.split('.')[0] ?? recordId(views[0]!)
    const log = this.#logOf(model)
    this.#context.appends.checkBatch(log, name, records)
    for (const record of records) log.add(record)
    const writer = this.#writers.get(name)
    if (producerId < 0 && writer !== undefined) this.#faults.onItemCommitted(writer, model.topic)
  }

  #logOf(model: PartitionModel): KeyLog {
    if (!this.#logs.has(model)) this.#logs.set(model, new KeyLog(model))
    return this.#logs.get(model)!
  }
}

function isWritten({ topic }: PartitionModel): boolean {
  return topic === ACCOUNTS || topic === EVENTS
}
