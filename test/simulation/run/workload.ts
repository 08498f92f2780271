// The clients of a simulated cluster: real producers, consumers and admin clients, with recorded operations.

import { type Log, type LogFields, silentLog } from '../../../src/base/log.ts'
import type { Random } from '../../../src/base/random.ts'
import type { Client } from '../../../src/client/client.ts'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import type { ReadFrom } from '../../../src/client/reads/replica-choice.ts'
import {
  type HistoryValue,
  parseTopicPartitionKey,
  type TopicPartitionKey,
  topicPartitionKey,
} from '../../../src/core/history-checker/history.ts'
import { HistoryRecorder } from '../../../src/core/history-checker/history-recorder.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import type { Offset } from '../../../src/model/ids.ts'
import type { SimulatedNetwork } from '../../../src/testing/network/simulated-network.ts'
import {
  type RandomStreams,
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import { RecordedConsumer } from '../../../src/testing/recording/recorded-consumer.ts'
import type { RecordedProcessOptions, ValueCodec } from '../../../src/testing/recording/recorded-process.ts'
import { RecordedProducer, type SendOutcome } from '../../../src/testing/recording/recorded-producer.ts'
import { consumeLoop, produceLoop, runFinalReads } from '../../../src/testing/recording/workload.ts'
import type { SimulatedClient, SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulationKernel } from '../../../src/testing/simulation/simulation-kernel.ts'
import { KeyLoad } from '../keys/key-load.ts'
import type { ModelledLoad } from '../modelled/modelled-load.ts'
import { TieringLoad } from '../object-storage/tiering-load.ts'
import { QueueLoad } from '../queues/queue-load.ts'
import { TransactionLoad } from '../transactions/transaction-load.ts'
import { intrude, loginOf, prepareAccess } from './access.ts'
import { removeBrokers } from './broker-operator.ts'
import { GroupWorkers, prepareGroups } from './group-workers.ts'
import type { KeptCopies } from './kept-copies.ts'
import {
  changeFlush,
  changeRoles,
  changeVoters,
  moveReplicas,
  type OperatorOptions,
  sleep,
} from './operator.ts'
import { addPartitions } from './partition-operator.ts'
import { SessionUsers } from './session-users.ts'
import { changeSettings } from './settings-operator.ts'
import type { SideLoadOptions } from './side-load.ts'
import type { SimulationPlan, TopicPlan } from './simulation-plan.ts'

/** Enough values for many segments and leader changes. More would only cost time. */
const VALUES_MAX = 6_000
/** The mean pause of a client once all faults are over. */
const CALM_THINK_MS = 1_000
const ADMIN_TIMEOUT_MS = 5_000
const ADMIN_PAUSE_MS = 200

export interface WorkloadOptions {
  readonly kernel: SimulationKernel
  readonly streams: RandomStreams
  readonly cluster: SimulatedCluster
  readonly network: SimulatedNetwork
  readonly plan: SimulationPlan
  /** Knows the copies that moves must keep. */
  readonly copies: KeptCopies
  readonly onTrace: (line: string) => void
  readonly onMark: (name: string) => void
  readonly onFailure: (thrown: unknown) => void
  /** A record was acknowledged at this offset. */
  readonly onAcknowledged: (key: TopicPartitionKey, offset: number) => void
  /** Called when a deletion was acknowledged. The log then starts at this offset or later. */
  readonly onDeleted: (key: TopicPartitionKey, offset: number) => void
  /** The largest log start offset of any replica of the key. */
  readonly logStartOf: (key: TopicPartitionKey) => number
  /** Called when the records up to this offset were read. */
  readonly onRead: (key: TopicPartitionKey, offset: number) => void
}

/** The expected state of a topic that the workload creates or deletes itself. */
type ExtraTopic = 'there' | 'gone' | 'unknown'

export class Workload {
  readonly recorder = new HistoryRecorder()
  /** The topics by name that must or must not exist at the end (JEP-21). */
  readonly extraTopics = new Map<string, ExtraTopic>()
  /** The smallest number of partitions that each topic of the plan must have at the end. */
  readonly partitionCounts = new Map<string, number>()
  /** null in a run with the recorded clients. */
  readonly modelledLoad: ModelledLoad | null
  /** After `start`: resolves when the users and topics exist. */
  ready = Promise.resolve()
  readonly #options: WorkloadOptions
  /** All keys. The list grows when topics get more partitions. */
  readonly #keys: TopicPartitionKey[]
  readonly #codec: ValueCodec
  readonly #running: Promise<void>[] = []
  /** By value: where its log started when its send ended. */
  readonly #logStartsAfterSend = new Map<HistoryValue, Offset>()
  #values = 0
  #isStopping = false
  #thinkMsMin = 0
  #isCalm = false

  constructor(options: WorkloadOptions) {
    this.#options = options
    const { topics, valuePadding } = options.plan
    this.#keys = topics
      .filter(({ usedBy }) => usedBy === undefined)
      .flatMap(({ name, partitions }) =>
        Array.from({ length: partitions }, (_, partition) => topicPartitionKey(name, partition)),
      )
    this.#codec = paddedCodec(valuePadding)
    this.modelledLoad = this.#newModelledLoad()
  }

  /** Starts all clients. They run until `stop`. */
  start(): void {
    const { plan, cluster } = this.#options
    const setUp = this.#setUp(cluster.client())
    this.ready = setUp
    this.#running.push(setUp)
    for (let i = 1; i <= plan.producers; i++)
      this.#running.push(
        setUp.then(() => this.#produce(i, cluster.client({ options: loginOf(plan, 'writer') }))),
      )
    for (let i = 1; i <= plan.consumers; i++)
      this.#running.push(
        setUp.then(() =>
          this.#consume(
            i,
            cluster.client({ options: { log: this.#clientLog(), ...loginOf(plan, 'reader') } }),
          ),
        ),
      )
    if (plan.makesTopics) this.#running.push(setUp.then(() => this.#changeTopics(cluster.client())))
    if (plan.deletesRecords) this.#running.push(setUp.then(() => this.#deleteRecords(cluster.client())))
    const { copies } = this.#options
    if (plan.changesRoles)
      this.#running.push(setUp.then(() => changeRoles({ ...this.#operator('roles'), copies })))
    if (plan.changesFlush) this.#running.push(setUp.then(() => changeFlush(this.#operator('flush'))))
    if (plan.movesReplicas)
      this.#running.push(setUp.then(() => moveReplicas({ ...this.#operator('moves'), copies })))
    if (plan.removesBrokers === true)
      this.#running.push(setUp.then(() => removeBrokers({ ...this.#operator('removals'), copies, cluster })))
    if (plan.changesSettings === true)
      this.#running.push(setUp.then(() => changeSettings(this.#operator('settings'))))
    if (plan.addsPartitions === true) this.#running.push(setUp.then(() => this.#addPartitions()))
    if (plan.changesVoters) this.#running.push(setUp.then(() => changeVoters(this.#operator('quorum'))))
    if (plan.access !== undefined)
      this.#running.push(
        setUp.then(() => intrude(this.#sideLoad(plan.topics[0]!))).catch(this.#options.onFailure),
      )
    const { modelledLoad } = this
    if (modelledLoad !== null)
      this.#running.push(setUp.then(() => modelledLoad.run()).catch(this.#options.onFailure))
    for (const topic of plan.topics) {
      if (topic.usedBy !== 'sessions' && topic.usedBy !== 'groups') continue
      const Load = topic.usedBy === 'sessions' ? SessionUsers : GroupWorkers
      const load = setUp.then(() => new Load(this.#sideLoad(topic)).run())
      this.#running.push(load.catch(this.#options.onFailure))
    }
  }

  /** Slows the clients down, so that followers can catch up even over slow links. */
  calm(): void {
    this.#isCalm = true
    this.#thinkMsMin = CALM_THINK_MS
  }

  /** Resolves when all clients have finished their current operations. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await Promise.all(this.#running)
  }

  /** Sends one record. @returns whether it was acknowledged in time. */
  async isAcknowledged(key: TopicPartitionKey, timeoutMs: number): Promise<boolean> {
    // An operator may not know yet that this partition was added. Its records must still be read at the end.
    if (!this.#keys.includes(key)) this.#keys.push(key)
    const limits = { deliveryTimeoutMs: timeoutMs, requestTimeoutMs: timeoutMs, maxBlockMs: timeoutMs }
    const producer = this.#producer(this.#options.cluster.client().client, limits)
    const isAcknowledged = await this.#sendOne(producer, key)
    await producer.close()
    return isAcknowledged
  }

  /**
   * Makes a client that has connections to all leaders after the first call of the result.
   * @returns a function that sends one record to each partition, and resolves to whether all were acknowledged
   */
  writerToAll(): () => Promise<boolean> {
    const { client } = this.#options.cluster.client()
    const producers = this.#keys.map((key) => [key, this.#producer(client)] as const)
    return async () => {
      const sent = await Promise.all(producers.map(([key, producer]) => this.#sendOne(producer, key)))
      return !sent.includes(false)
    }
  }

  /** Reads everything once more after all faults. @returns the keys that were not read to their ends. */
  async readAll(ends: ReadonlyMap<TopicPartitionKey, Offset>): Promise<readonly string[]> {
    const { cluster, plan } = this.#options
    const reader = cluster.client()
    const consumer = new RecordedConsumer({
      ...this.#recording(),
      client: reader.client,
      clock: reader.clock,
    })
    const drained = await runFinalReads({
      ...this.#recording(),
      clock: reader.clock,
      consumers: [consumer],
      timeoutMs: 200_000,
      // A slow network needs time. A restart helps only a consumer that is stuck.
      restartMs: plan.deletesRecords ? 20_000 : 100_000,
      keys: this.#keys,
      ends,
      isDeleted: (key, offset) => offset < this.#options.logStartOf(key),
    })
    await consumer.close()
    return drained.flatMap(({ laggingPartitions: behind }) =>
      [...behind].map(([key, at]) => `${key} at ${at.position} of ${at.largestOffset}`),
    )
  }

  /**
   * Whether each copy of a value but the last was deleted before its send ended. A replica that copies the log after that cannot
   * know the producer, and must append the retry (TXN-03).
   */
  wasDeletedInFlight(value: HistoryValue, offsets: readonly Offset[]): boolean {
    const logStart = this.#logStartsAfterSend.get(value) ?? 0
    return offsets.filter((offset) => offset >= logStart).length <= 1
  }

  #newModelledLoad(): ModelledLoad | null {
    const { plan, kernel, copies, onAcknowledged, onDeleted } = this.#options
    const { topics, transactions, queues, tiering, keys } = plan
    const options = { ...this.#sideLoad(topics[0]!), ...this.#recording(), onAcknowledged }
    if (transactions !== undefined && tiering !== undefined)
      return new TieringLoad({ ...options, transactions, tiering, kernel, copies, onDeleted })
    if (transactions !== undefined) return new TransactionLoad({ ...options, transactions })
    if (keys !== undefined) return new KeyLoad({ ...options, keys })
    return queues === undefined ? null : new QueueLoad({ ...options, queues })
  }

  async #setUp(operator: SimulatedClient): Promise<void> {
    const { cluster, plan } = this.#options
    if (plan.access !== undefined) await prepareAccess(cluster, plan)
    for (const { usedBy, ...topic } of plan.topics) {
      await this.#createSurely(operator, topic)
      if (usedBy === 'groups') await prepareGroups(operator, topic.name)
    }
    if (this.modelledLoad !== null) await this.modelledLoad.prepare(operator)
  }

  async #createSurely({ client, clock }: SimulatedClient, topic: TopicPlan): Promise<void> {
    for (;;) {
      try {
        await client.admin.createTopic({ ...topic, timeoutMs: ADMIN_TIMEOUT_MS })
        return
      } catch (thrown) {
        const { code } = toVltavaError(thrown)
        this.#options.onTrace(`create-topic ${topic.name}: ${code}`)
        if (code === 'TOPIC_ALREADY_EXISTS') return
      }
      await sleep(clock, ADMIN_PAUSE_MS)
    }
  }

  #producer(client: Client, producer: ProducerOptions = {}): RecordedProducer {
    const { recordKeys } = this.#options.plan
    return new RecordedProducer({
      ...this.#recording(),
      client,
      ...(recordKeys === null ? {} : { recordKeyOf: (value: string) => recordKeyOf(value, recordKeys) }),
      producer,
    })
  }

  async #sendOne(producer: RecordedProducer, key: TopicPartitionKey): Promise<boolean> {
    return (await this.#send(producer, key, [`v${++this.#values}`])).type === 'ok'
  }

  async #send(
    producer: RecordedProducer,
    key: TopicPartitionKey,
    values: readonly string[],
  ): Promise<SendOutcome> {
    const { onAcknowledged, logStartOf } = this.#options
    const outcome = await producer.send(key, values)
    for (const value of values) this.#logStartsAfterSend.set(value, logStartOf(key))
    for (const offset of outcome.offsets) if (offset !== null) onAcknowledged(key, offset)
    return outcome
  }

  async #produce(number: number, { client, clock }: SimulatedClient): Promise<void> {
    const { plan } = this.#options
    const random = this.#random(`producer-${number}`)
    const producer = this.#producer(client, {
      deliveryTimeoutMs: plan.deliveryTimeoutMs,
      requestTimeoutMs: Math.max(500, Math.floor(plan.deliveryTimeoutMs / 3)),
      maxBlockMs: plan.deliveryTimeoutMs,
      batchBytes: randomElement(random, [512, 4_096, 262_144]),
      lingerMs: randomElement(random, [0, 0, 20]),
      // Rarely, because padding that shrinks rolls few segments.
      compression: randomChance(this.#random(`compression-${number}`), 10) ? 'lz4' : 'none',
    })
    const loop = {
      random,
      keys: this.#keys,
      isRunning: () => !this.#isStopping && this.#values < VALUES_MAX,
      crashPercent: 1,
      valuesMax: plan.recordsPerSendMax,
      nextValue: () => `v${++this.#values}`,
    }
    await produceLoop(producer, loop, async (key, values) => {
      const { type, offsets, error } = await this.#send(producer, key, values)
      this.#options.onTrace(
        `producer-${number} ${type} ${key} ${values[0]}+${values.length} ${offsets.join(',')} ${error?.code ?? ''}`,
      )
      this.#options.onMark(`send ${type}`)
      await sleep(clock, Math.max(plan.thinkMs, this.#thinkMsMin) * randomExponential(random))
    })
    await producer.close()
  }

  async #consume(number: number, { client, clock }: SimulatedClient): Promise<void> {
    const random = this.#random(`consumer-${number}`)
    const consumer = new RecordedConsumer({
      ...this.#recording(),
      client,
      clock,
      consumer: {
        maxWaitMs: randomElement(random, [10, 100, 500]),
        maxPartitionBytes: randomElement(random, [1_024, 16_384, 1_048_576]),
        requestTimeoutMs: 3_000,
        // A reset would hide that a valid offset left the log without a deletion (REP-33).
        autoOffsetReset: 'none',
        // Longer than any fault with its failover, so that a consumer that starts at an offset without an epoch is never wrong.
        verifyOutOfRangeMs: 120_000,
        readFrom: this.#readFrom(number),
      },
      forgetsEpochs: randomChance(random, 25),
    })
    const from = ['beginning', 'last', 'last', 'last', 'last'] as const
    const loop = { random, keys: this.#keys, isRunning: () => !this.#isStopping, crashPercent: 50, from }
    await consumeLoop(consumer, loop, async () => {
      const { type, records, error } = await consumer.poll({
        timeoutMs: randomIntBetween(random, 10, 1_000),
        recordsMax: randomIntBetween(random, 1, 100),
      })
      this.#options.onTrace(
        `consumer-${number} ${type} ${[...records].map(([key, seen]) => `${key}:${seen.length}`).join(' ')}`,
      )
      this.#options.onMark(`poll ${type}`)
      for (const [key, seen] of records) this.#options.onRead(key, seen.at(-1)![0])
      // The next record was deleted. The consumer must start anew, because it would skip records otherwise.
      if (error?.code === 'OFFSET_OUT_OF_RANGE' && this.#options.plan.deletesRecords) {
        await consumer.crash()
        await consumer.assign(this.#keys, { from: 'beginning' })
      }
      await sleep(clock, Math.max(this.#options.plan.thinkMs, this.#thinkMsMin) * randomExponential(random))
    })
    await consumer.close()
  }

  /** Drawn from a stream of its own, so that consumers that read from leaders keep their runs. */
  #readFrom(number: number): ReadFrom {
    const { plan } = this.#options
    if (!plan.readsReplicas) return 'leader'
    const random = this.#random(`reads-${number}`)
    return randomElement<ReadFrom>(random, ['any', 'any', randomIntBetween(random, 1, plan.nodes), 'leader'])
  }

  /** Counts the log events about the replicas that consumers read from. */
  #clientLog(): Log {
    const { onMark } = this.#options
    const debug = (event: string, { code }: LogFields = {}): void => {
      if (event === 'consume-from-replica') onMark('read from a follower')
      if (event === 'consume-from-leader') onMark(`${String(code)} redirected`)
    }
    return { ...silentLog, debug }
  }

  /** Creates and deletes topics, and records their expected state. */
  async #changeTopics({ client, clock }: SimulatedClient): Promise<void> {
    const random = this.#random('topics')
    // The client has probably repeated these creations. A request that a cut link held back can create the topic after its deletion.
    const repeated = new Set<string>()
    while (!this.#isStopping) {
      const there = [...this.extraTopics].filter(([, state]) => state === 'there').map(([name]) => name)
      const isDeletion = there.length > 0 && randomChance(random, 40)
      const name = isDeletion ? randomElement(random, there) : `extra-${this.extraTopics.size + 1}`
      const wanted: ExtraTopic = isDeletion ? 'gone' : 'there'
      const startedAtMs = clock.monotonicMs()
      try {
        if (isDeletion) await client.admin.deleteTopic(name, { timeoutMs: ADMIN_TIMEOUT_MS })
        else
          await client.admin.createTopic({
            name,
            partitions: randomIntBetween(random, 1, 2),
            timeoutMs: ADMIN_TIMEOUT_MS,
          })
        this.extraTopics.set(name, wanted)
      } catch (thrown) {
        const error = toVltavaError(thrown)
        const isDone = error.code === 'TOPIC_ALREADY_EXISTS' || error.code === 'UNKNOWN_TOPIC_OR_PARTITION'
        if (isDone) this.extraTopics.set(name, wanted)
        else if (!error.definite) this.extraTopics.set(name, 'unknown')
        else if (!isDeletion) this.extraTopics.set(name, 'gone')
        this.#options.onTrace(`topics ${wanted} ${name}: ${error.code}`)
      }
      if (isDeletion && repeated.has(name) && this.extraTopics.get(name) === 'gone')
        this.extraTopics.set(name, 'unknown')
      if (!isDeletion && clock.monotonicMs() - startedAtMs > 1_000) repeated.add(name)
      this.#options.onMark(`topic ${wanted}`)
      await sleep(clock, 20 * this.#options.plan.thinkMs * randomExponential(random))
    }
  }

  async #addPartitions(): Promise<void> {
    await addPartitions({
      ...this.#operator('partitions'),
      onAdded: (topic, partitions) => {
        if (this.#keys.includes(topicPartitionKey(topic, 0)))
          this.#keys.push(...partitions.map((partition) => topicPartitionKey(topic, partition)))
        this.partitionCounts.set(topic, partitions.at(-1)! + 1)
      },
    })
  }

  /** Deletes records by request, sometimes all records of a partition. */
  async #deleteRecords({ client, clock }: SimulatedClient): Promise<void> {
    const random = this.#random('deletions')
    const { onDeleted, onTrace, onMark, plan } = this.#options
    while (!this.#isStopping) {
      await sleep(clock, Math.max(20 * plan.thinkMs, this.#thinkMsMin) * randomExponential(random))
      const key =
        this.modelledLoad === null
          ? randomElement(random, this.#keys)
          : topicPartitionKey(this.modelledLoad.cleanedTopic, 0)
      const { topic, partition } = parseTopicPartitionKey(key)
      const options = { topic, partition, timeoutMs: ADMIN_TIMEOUT_MS }
      try {
        const offsets = await client.admin.listOffsets({
          topic,
          partitions: [partition],
          timeoutMs: ADMIN_TIMEOUT_MS,
        })
        const { logStartOffset, highWatermark } = offsets.get(partition)!
        const before = randomChance(random, 20)
          ? 'end'
          : randomIntBetween(random, logStartOffset, highWatermark)
        const deleted = await client.admin.deleteRecords({ ...options, before })
        onDeleted(key, before === 'end' ? deleted.logStartOffset : before)
        onMark('records deleted')
      } catch (thrown) {
        onTrace(`deletion ${key}: ${toVltavaError(thrown).code}`)
      }
    }
  }

  /** Returns false once all faults are over, because the cluster must come to rest. */
  #operator(name: string): OperatorOptions {
    const { cluster, plan, onTrace, onMark } = this.#options
    const isStopping = (): boolean => this.#isStopping || this.#isCalm
    return { plan, by: cluster.client(), random: this.#random(name), isStopping, onTrace, onMark }
  }

  #sideLoad(topic: TopicPlan): SideLoadOptions {
    const { cluster, network, plan, logStartOf, onFailure, onTrace, onMark } = this.#options
    return {
      ...{ cluster, network, plan, topic, onFailure, onTrace, onMark },
      random: (name) => this.#random(`${topic.name}/${name}`),
      thinkMs: () => Math.max(plan.thinkMs, this.#thinkMsMin),
      isCalm: () => this.#isCalm,
      isStopping: () => this.#isStopping,
      logStartOf: (partition) => logStartOf(topicPartitionKey(topic.name, partition)),
    }
  }

  #recording(): RecordedProcessOptions & { readonly codec: ValueCodec } {
    return { recorder: this.recorder, nowMs: () => this.#options.kernel.nowMs, codec: this.#codec }
  }

  #random(name: string): Random {
    return this.#options.streams.stream(`workload/${name}`)
  }
}

/** The record key for a value of the workload. @param recordKeys the number of different keys */
export function recordKeyOf(value: string, recordKeys: number): string {
  return `k${Number(value.slice(1)) % recordKeys}`
}

/** Pads values, so that segments roll and batches fill up. */
function paddedCodec(padding: number): ValueCodec {
  const tail = ' '.repeat(padding)
  const decoder = new TextDecoder()
  return {
    encode: (value) => value + tail,
    decode: (bytes) => decoder.decode(bytes).trimEnd(),
  }
}
