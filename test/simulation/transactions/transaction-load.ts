// The clients of a run with transactions, and the order of its checks once the faults are over.
import { checkHistory } from '../../../src/core/history-checker/check-history.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { RunningNodeView, SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { LogObserver, type LogObserverOptions } from '../modelled/log-observer.ts'
import { LoadDriver, type ModelledLoad, POLL_MS } from '../modelled/modelled-load.ts'
import { outcomeOf } from '../modelled/partition-model.ts'
import { idHeaders } from '../modelled/record-ids.ts'
import { prepareGroups } from '../run/group-workers.ts'
import { sleep } from '../run/operator.ts'
import { type LoadContext, REQUEST_TIMEOUT_MS, tolerate } from './load-context.ts'
import { compactOften, moveLeadersAndAbort, recreateTopic } from './operators.ts'
import { ProducerProcess } from './producers.ts'
import { follow, readAnywhere, readReplica } from './readers.ts'
import { BALANCES, GROUP, ORDERS, PARTITIONS, SCRATCH } from './transaction-plan.ts'
import { type Attempt, checkAtomicity, checkResults, type SentTransaction } from './transaction-promises.ts'
import { runWorker } from './workers.ts'

export class TransactionLoad implements ModelledLoad {
  readonly cleanedTopic = BALANCES
  readonly #logs: LogObserver
  readonly #context: LoadContext
  readonly #driver: LoadDriver
  readonly #sent: SentTransaction[] = []
  readonly #attempts: Attempt[] = []
  #markerCount = 0

  constructor(options: Omit<LoadContext, 'logs'>, onBatch?: LogObserverOptions['onBatch']) {
    this.#logs = new LogObserver({
      onMark: options.onMark,
      onBatch,
      onMarkerAppended: (leaderId) => this.#onMarkerAppended(leaderId),
    })
    this.#context = { ...options, logs: this.#logs }
    this.#driver = new LoadDriver(options)
  }

  /** Has the internal topics created before an operator can remove the brokers that they need, and makes them compact often. */
  async prepare(operator: SimulatedClient): Promise<void> {
    const { client, clock } = operator
    const hasGroup = this.#context.transactions.workers > 0
    if (hasGroup) await prepareGroups(operator, ORDERS)
    for (;;) {
      try {
        const first = { topic: BALANCES, key: 'first', value: 'first', headers: idHeaders('first') }
        await client.transaction((tx) => tx.send(first), { timeoutMs: REQUEST_TIMEOUT_MS })
        for (const topic of [TRANSACTIONS_TOPIC, ...(hasGroup ? [OFFSETS_TOPIC] : [])])
          await compactOften(client, topic)
        return
      } catch (error) {
        tolerate(this.#context, 'set-up', error)
        await sleep(clock, POLL_MS)
      }
    }
  }

  async run(): Promise<void> {
    const context = this.#context
    const { workers, hasOperator, recreatesTopic } = context.transactions
    const done = new AbortController()
    await Promise.all([
      this.#produceAndDrain().then(() => done.abort()),
      ...Array.from({ length: workers }, (_, i) =>
        this.#driver.supervise(
          { role: 'exactly-once worker', name: `worker-${i + 1}`, isDone: () => done.signal.aborted },
          (process, random) => runWorker(context, { process, random, attempts: this.#attempts }),
        ),
      ),
      follow(context, done.signal),
      readAnywhere(context),
      hasOperator && moveLeadersAndAbort(context),
      recreatesTopic && recreateTopic(context),
    ])
    await this.#awaitAllFinished()
    if (workers > 0) await this.#checkCommittedOffsets()
  }

  observe(changed: readonly RunningNodeView[]): void {
    for (const node of changed) this.#logs.observe(node)
  }

  checkFiles(nodes: readonly RunningNodeView[]): void {
    this.#logs.checkFiles(nodes)
  }

  /** Reads every replica, so that all must agree on what is aborted. @throws InvariantViolation */
  async checkAtRest(): Promise<void> {
    const context = this.#context
    const { cluster, recorder, nowMs, onMark } = context
    await this.#awaitAllFinished()
    checkAtomicity(this.#logs.models, this.#sent, onMark)
    checkResults(this.#logs.models, this.#attempts)
    recorder.record({ process: recorder.newProcess(), timeMs: nowMs(), operation: { f: 'final-phase' } })
    const replicas = this.#logs
      .replicas(cluster.runningNodes())
      .filter(({ model }) => model.topic !== SCRATCH && model.transactions.length > 0)
    const reader = cluster.client()
    await Promise.all(replicas.map((replica) => readReplica(context, reader, replica)))
    for (const { isAllowed, check, message } of checkHistory(recorder.events).findings)
      demand(isAllowed, check, () => message)
  }

  async #produceAndDrain(): Promise<void> {
    const context = this.#context
    const { producerIds, workers } = context.transactions
    const sent = this.#sent
    await Promise.all(
      producerIds.map((transactionalId, i) =>
        this.#driver.supervise(
          { role: 'producer', name: `producer-${i + 1}`, isDone: context.isCalm },
          (process, random) => new ProducerProcess(context, { process, random, transactionalId, sent }).run(),
        ),
      ),
    )
    while (!context.isStopping()) await sleep(this.#driver.process.clock, POLL_MS)
    // Abandoned transactions must end by themselves, before a new instance of their producer would abort them.
    await this.#awaitAllFinished()
    const successor = new ProducerProcess(context, {
      process: this.#driver.process,
      random: context.random('successor'),
      transactionalId: producerIds.at(-1)!,
      sent,
    })
    await this.#driver.settle('LIVENESS', async () =>
      (await successor.transact()) ? null : 'no transaction commits',
    )
    await this.#awaitAllFinished()
    if (workers === 0) return
    await this.#driver.settle('EXACTLY-ONCE', async () => {
      // While its markers are in flight, a transaction is committed in only some partitions.
      await this.#awaitAllFinished()
      const missing = checkResults(this.#logs.models, this.#attempts)
      return missing.length === 0 ? null : `${missing.join(', ')} have no result`
    })
  }

  /** A new member gets its start offsets only when none is pending (TX-24), and must start after every processed input. */
  async #checkCommittedOffsets(): Promise<void> {
    const member = this.#driver.process.client.consumer({
      group: GROUP,
      topics: [ORDERS],
      from: 'beginning',
      autoCommit: false,
    })
    const joined = member.ready().catch(this.#context.onFailure)
    const started = () =>
      member
        .health()
        .partitions.filter(({ partition, position }) => partition < PARTITIONS && position !== null)
    await this.#driver.settle('HANGING', () =>
      started().length === PARTITIONS ? null : 'a new member gets no stable offsets',
    )
    for (const { partition, position } of started()) {
      const again = this.#logs
        .model(ORDERS, partition)!
        .records(position!)
        .find((record) => outcomeOf(record) === 'committed')
      demand(
        again === undefined,
        'EXACTLY-ONCE',
        () => `${ORDERS}/${partition}: ${again!.id} has a result, but a new member starts at ${position}`,
      )
    }
    await joined
    await member.close()
  }

  /** Random faults rarely hit the moment in which only the leader has a marker (TX-22). */
  #onMarkerAppended(leaderId: number): void {
    const { transactions, cluster, isCalm, onTrace } = this.#context
    if (++this.#markerCount !== transactions.isolatesLeaderAtMarker || isCalm()) return
    const { name } = cluster.node(leaderId)
    onTrace(`${name} is isolated with a new marker`)
    this.#driver.isolate(name, cluster.hostNames)
  }

  #awaitAllFinished(): Promise<void> {
    return this.#driver.settle('HANGING', () =>
      this.#logs.whyUnfinished(this.#context.cluster.runningNodes()),
    )
  }
}
