// The clients of a run with queues and timers, and the order of its checks once the faults are over.
import { CLOCK_JUMP_THRESHOLD_MS } from '../../../src/core/log/wall-clock-validator.ts'
import type { RecordView } from '../../../src/formats/record/batch-reader.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { TIMER_HEADERS } from '../../../src/model/timers.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { randomElement, randomExponential } from '../../../src/testing/process/random-choices.ts'
import type { RunningNodeView, SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { LogObserver } from '../modelled/log-observer.ts'
import { LoadDriver, type ModelledLoad, POLL_MS } from '../modelled/modelled-load.ts'
import type { PartitionModel } from '../modelled/partition-model.ts'
import { recordId } from '../modelled/record-ids.ts'
import { prepareGroups } from '../run/group-workers.ts'
import { randomMessageDelayMs } from '../run/message-delays.ts'
import { sleep } from '../run/operator.ts'
import { REQUEST_TIMEOUT_MS, tolerate } from '../transactions/load-context.ts'
import { compactOften, moveLeadersTwice } from '../transactions/operators.ts'
import { ClockErrors } from './clock-errors.ts'
import { ControlLedger } from './control-ledger.ts'
import { type Delivery, DeliveryLedger, type Job } from './delivery-ledger.ts'
import { ID_SENDER, ID_WORKER, IdLoad } from './ids/id-load.ts'
import { JobLedger } from './job-ledger.ts'
import { LockCensus } from './lock-census.ts'
import type { QueueContext, QueueLoadOptions } from './queue-context.ts'
import { DEAD_LETTERS, JOBS, NAMED } from './queue-plan.ts'
import { JobProducer } from './queue-producers.ts'
import { runQueueWorker } from './queue-workers.ts'
import { ScheduleLoad } from './schedule-load.ts'
import { ShareTap } from './share-tap.ts'
import { TimedFaults } from './timed-faults.ts'
import { TimerLedger } from './timer-ledger.ts'
import { hasUncommittedRecords } from './uncommitted-records.ts'
import { RetentionLedger, type WorkerBreak, workerBreakOf } from './waiting-retention.ts'

const PRODUCERS = ['producer-1', 'producer-2']
/** Long enough for a job to be cancelled while its delivery is held back. */
const ID_WORKER_DELAYS = { percent: 20, meanMs: 200 }
const LIMIT = { timeoutMs: REQUEST_TIMEOUT_MS }

export class QueueLoad implements ModelledLoad {
  readonly cleanedTopic = JOBS
  readonly #context: QueueContext
  readonly #driver: LoadDriver
  readonly #logs: LogObserver
  readonly #retention: RetentionLedger
  readonly #workerBreak: WorkerBreak | null
  readonly #clocks: ClockErrors
  readonly #faults: TimedFaults
  readonly #schedules: ScheduleLoad
  readonly #ids: IdLoad | null
  readonly #groups: readonly string[]
  /** The deliveries of the current event. The models get its records only after it. */
  readonly #delivered: (readonly [Job, Delivery])[] = []
  readonly #controls: ControlLedger
  /** null without limits. */
  readonly #locks: LockCensus | null
  #isRunning = false

  constructor(options: QueueLoadOptions) {
    const { cluster, network, queues, onMark } = options
    this.#driver = new LoadDriver(options)
    this.#faults = new TimedFaults(options, this.#driver)
    this.#groups = [...new Set(queues.workerGroups)]
    this.#workerBreak = workerBreakOf(options.plan, options.random('worker-break'))
    this.#clocks = new ClockErrors(options, this.#driver.process.clock)
    this.#schedules = new ScheduleLoad(options, this.#driver, this.#clocks)
    this.#ids = options.plan.topics.some(({ name }) => name === NAMED)
      ? new IdLoad(options, this.#driver)
      : null
    this.#logs = new LogObserver({
      onMark,
      onRecord: (model, record) => this.#onRecord(model, record),
    })
    const deliveries = new DeliveryLedger({
      policies: queues.policies,
      wereClocksRight: () => this.#clocks.wereAllRight,
      onMark,
    })
    const { controls } = queues
    this.#controls = new ControlLedger({ controls, wereClocksRight: () => this.#clocks.wereAllRight, onMark })
    this.#locks = (controls.concurrencyLimit ?? controls.ratePerSecond) === null ? null : new LockCensus()
    const jobs = new JobLedger({
      models: () => this.#logs.models.filter(({ topic }) => topic === JOBS),
      deliveries,
      onMark,
    })
    this.#retention = new RetentionLedger({
      ...options,
      models: () => this.#logs.models,
      mayBeFinished: (job) => jobs.mayBeFinished(job),
    })
    const timers = new TimerLedger({
      clockErrorMs: ({ isDelay }) => this.#clocks.timerErrorMs(isDelay),
      onMark,
    })
    this.#context = { ...options, deliveries, jobs, timers }
    const shares = new ShareTap({
      ...options,
      ledger: deliveries,
      onDelivered: (job, delivery) => this.#delivered.push([job, delivery]),
      onAccept: (job) => job.topic !== NAMED && jobs.checkAccept(job),
      onAcceptConfirmed: ({ id }) =>
        this.#faults.onStep('accept', () => [id, ...this.#leadersOf(({ topic }) => topic === OFFSETS_TOPIC)]),
    })
    network.tapAccepted = (host) => shares.tap(cluster.nodes.find(({ name }) => name === host)!)
    network.tapDialed = (host) => (host === ID_WORKER ? this.#ids!.cancellations.tap() : null)
    const delays = options.random('message-delays')
    network.messageDelayMs = (host) =>
      randomMessageDelayMs(delays, host === ID_WORKER && !options.isCalm() ? ID_WORKER_DELAYS : {})
  }

  /** Has the internal topics created before an operator can remove the brokers that they need. */
  async prepare(operator: SimulatedClient): Promise<void> {
    const { client, clock } = operator
    await prepareGroups(operator, JOBS)
    const timer = { topic: JOBS, timerId: 'none' }
    for (;;) {
      try {
        await client.transaction((tx) => tx.cancelTimer(timer), LIMIT)
        for (const topic of [TRANSACTIONS_TOPIC, OFFSETS_TOPIC, TIMERS_TOPIC])
          await compactOften(client, topic)
        return
      } catch (error) {
        tolerate(this.#context, 'set-up', error)
        await sleep(clock, POLL_MS)
      }
    }
  }

  async run(): Promise<void> {
    this.#isRunning = true
    const context = this.#context
    const driver = this.#driver
    let isDrained = false
    await Promise.all([
      this.#produceAndDrain().then(() => {
        isDrained = true
      }),
      ...context.queues.workerGroups.map((group, i) =>
        this.#runWorker(`worker-${i + 1}`, group, () => isDrained),
      ),
      this.#ids?.work(() => isDrained),
      context.queues.hasOperator && this.#moveLeaders(),
    ])
    await driver.settle('DRAIN', () => this.#whySessions())
  }

  observe(changed: readonly RunningNodeView[]): void {
    this.#clocks.observe()
    for (const node of changed) this.#logs.observe(node)
    this.#retention.observe(this.#delivered.map(([job]) => job).filter(({ topic }) => topic !== NAMED))
    this.#locks?.observe(changed)
    for (const [job, delivery] of this.#delivered.splice(0))
      if (job.topic === NAMED) this.#ids!.ledger.checkDelivery(job.offset, delivery.requestedMs)
      else this.#checkDelivery(job, delivery)
  }

  checkFiles(nodes: readonly RunningNodeView[]): void {
    this.#logs.checkFiles(nodes)
  }

  async checkAtRest(): Promise<void> {
    await this.#awaitTransactions()
    this.#context.timers.checkAtRest(this.#context.jobs.checkAtRest(this.#groups))
    this.#schedules.checkAtRest()
  }

  #checkDelivery(job: Job, delivery: Delivery): void {
    const { jobs, cluster } = this.#context
    jobs.checkDelivered(job)
    this.#controls.checkOrder(job, jobs.keyOf(job), delivery)
    if (this.#locks?.isSuperseded(job, delivery.leadership.nodeId) === false)
      this.#controls.checkLimits(
        job,
        delivery.sent.trueMs,
        this.#locks.count(job.group, cluster.runningNodes()),
      )
  }

  async #runWorker(name: string, group: string, isDrained: () => boolean): Promise<void> {
    const { clock } = this.#driver.process
    const workUntil = (isDone: () => boolean): Promise<void> =>
      this.#driver.supervise({ role: 'queue worker', name, isDone }, (process, random) =>
        runQueueWorker(this.#context, { process, random, group, block: (ms) => this.#block(process, ms) }),
      )
    if (this.#workerBreak?.group === group) {
      const breakAtMs = clock.monotonicMs() + this.#workerBreak.afterMs
      await workUntil(() => clock.monotonicMs() >= breakAtMs)
      await sleep(clock, this.#workerBreak.forMs)
    }
    await workUntil(isDrained)
  }

  async #produceAndDrain(): Promise<void> {
    const context = this.#context
    const driver = this.#driver
    await Promise.all([
      this.#ids?.send(),
      ...PRODUCERS.map((name) =>
        driver.supervise({ role: 'producer', name, isDone: context.isCalm }, async (process, random) => {
          await Promise.all([
            new JobProducer(context, process, random).run(),
            this.#schedules.upsert(process, random),
          ])
        }),
      ),
    ])
    while (!context.isStopping()) await sleep(driver.process.clock, POLL_MS)
    await driver.settle('DRAIN', () => this.#whyUncommitted())
    const aheadMs = this.#clocks.synchronize()
    if (aheadMs > CLOCK_JUMP_THRESHOLD_MS)
      await driver.settle('DRAIN', () => this.#asking(() => this.#confirmTime(aheadMs)))
    await this.#schedules.finish()
    await this.#awaitTransactions()
    await driver.settle('DRAIN', () => this.#asking(() => this.#whyTimers()))
    await this.#awaitTransactions()
    await this.#awaitJobs()
    await this.#ids?.finish()
    for (const group of this.#groups)
      await driver.settle('DRAIN', () => this.#asking(() => this.#whyBacklog(group)))
  }

  /** Each job has its own deadline, because a backlog under a concurrency limit drains at one job per replicated write. */
  async #awaitJobs(): Promise<void> {
    const firstUnfinished = (): string | null => this.#context.jobs.whyUnfinished(this.#groups)
    for (let awaited = firstUnfinished(); awaited !== null; awaited = firstUnfinished())
      await this.#driver.settle('LOST-JOB', () => (firstUnfinished() === awaited ? awaited : null))
  }

  #awaitTransactions(): Promise<void> {
    return this.#driver.settle('HANGING', () =>
      this.#logs.whyUnfinished(this.#context.cluster.runningNodes()),
    )
  }

  /** Brokers whose clocks have jumped together trust them again once they store a record of the new time. */
  async #confirmTime(aheadMs: number): Promise<null> {
    const { client, clock } = this.#driver.process
    const producer = client.producer()
    const record = {
      topic: TIMERS_TOPIC,
      value: null,
      headers: [{ key: TIMER_HEADERS.topic, value: JOBS }],
      timestampMs: Math.floor(clock.wallMs() + aheadMs),
    }
    try {
      // These cancel no timer. Their keys reach every partition.
      await Promise.all(Array.from({ length: 32 }, (_, i) => producer.send({ ...record, key: `none-${i}` })))
      return null
    } finally {
      await producer.close()
    }
  }

  /** A send that timed out can still arrive and be committed, and the workers must not leave before that job or timer exists. */
  #whyUncommitted(): string | null {
    const connected = [...PRODUCERS, ID_SENDER].find((name) => this.#context.network.hasOpenChannel(name))
    if (connected !== undefined) return `a request of ${connected} may still be in flight`
    for (const { node, model, partition } of this.#logs.replicas(this.#context.cluster.runningNodes())) {
      const isSentTo = [JOBS, NAMED, TIMERS_TOPIC].includes(model.topic)
      if (isSentTo && hasUncommittedRecords(partition))
        return `${model.name}: node ${node.id} has records above its high watermark`
    }
    return null
  }

  async #whyTimers(): Promise<string | null> {
    const [left] = await this.#driver.process.client.admin.timers.count(LIMIT)
    return left === undefined ? null : `timers are left: ${JSON.stringify(left)}`
  }

  async #whyBacklog(group: string): Promise<string | null> {
    const { waiting, active, backoff, deadLettering } =
      await this.#driver.process.client.admin.queues.describe(group, LIMIT)
    const counts = { waiting, active, backoff, deadLettering }
    return Object.values(counts).every((count) => count === 0)
      ? null
      : `${group} has ${JSON.stringify(counts)}`
  }

  #whySessions(): string | null {
    for (const { id, server } of this.#context.cluster.runningNodes()) {
      const count = server.broker?.shares.sessionCount ?? 0
      if (count > 0) return `node ${id} has ${count} share sessions, but no worker runs`
    }
    return null
  }

  #asking(whyNot: () => Promise<string | null>): Promise<string | null> {
    return whyNot().catch((error: unknown) => tolerate(this.#context, 'operator', error).message)
  }

  async #moveLeaders(): Promise<void> {
    const context = this.#context
    const { client, clock } = context.cluster.client()
    const random = context.random('operator')
    while (!context.isCalm()) {
      const topic = randomElement(random, [
        JOBS,
        JOBS,
        OFFSETS_TOPIC,
        TIMERS_TOPIC,
        TRANSACTIONS_TOPIC,
        DEAD_LETTERS,
      ])
      await moveLeadersTwice(client, { topic, random, plan: context.plan }).catch((error: unknown) =>
        tolerate(context, 'operator', error),
      )
      await sleep(clock, 700 * randomExponential(random))
    }
  }

  #block({ clock }: SimulatedClient, ms: number): void {
    clock.pause()
    this.#driver.process.clock.setTimer(ms, () => clock.resume())
  }

  #onRecord(model: PartitionModel, record: RecordView): void {
    const { topic } = model
    const { jobs, timers } = this.#context
    this.#schedules.onRecord(model, record)
    if (topic === NAMED) this.#ids!.ledger.addRecord(record)
    if (topic === DEAD_LETTERS) jobs.addDeadLetter(record)
    // A publication begins with the tombstones of its timers. Cancellations look the same.
    if (topic === TIMERS_TOPIC && record.value === null && this.#isRunning)
      this.#faults.onStep('publication', () => this.#leadersOf((each) => each === model))
    if (topic !== JOBS) return
    jobs.checkStored(record)
    timers.checkPublished(recordId(record), this.#driver.process.clock.wallMs())
  }

  #leadersOf(isWanted: (model: PartitionModel) => boolean): readonly NodeId[] {
    return this.#logs
      .replicas(this.#context.cluster.runningNodes())
      .filter(({ model, partition }) => isWanted(model) && partition.leader !== null)
      .map(({ node }) => node.id)
  }
}
