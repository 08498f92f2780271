// Restores a backup into a new cluster, under faults of that cluster and of the store, and compares it with the cut.

import { isInternalTopicName } from '../../../src/model/topic-name.ts'
import type { FaultName } from '../../../src/testing/cluster/faults.ts'
import { SimulatedNetwork } from '../../../src/testing/network/simulated-network.ts'
import { RandomStreams, randomChance } from '../../../src/testing/process/random-choices.ts'
import { Nemesis } from '../../../src/testing/simulation/nemesis.ts'
import {
  activeControllerImage,
  SimulatedCluster,
  unhealthyReason,
} from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { LoadDriver } from '../modelled/modelled-load.ts'
import { sleep } from '../run/operator.ts'
import { tolerate } from '../transactions/load-context.ts'
import { ORDERS } from '../transactions/transaction-plan.ts'
import type { LogCut } from './backup-invariants.ts'
import type { ReadRecord } from './committed-log.ts'
import { injectStoreFaults } from './store-faults.ts'
import { LIMIT, retryUntilSuccess, type TieringContext } from './tiering-context.ts'
import { BUCKET, STORE_URL, storeSettings } from './tiering-plan.ts'

const FAULTS: readonly FaultName[] = [
  'kill',
  'kill-all',
  'power-loss',
  'power-loss-all',
  'restart',
  'pause',
  'break',
]
const FAULTS_LAST_MS = 1_500
/** So that the cut is all that decides what a reader gets. */
const KEEPS_RECORDS = { 'retention.ms': '-1', 'retention.bytes': '-1', 'delete.retention.ms': '86400000' }

export class RestoredCluster {
  readonly #context: TieringContext
  readonly #nemesis: Nemesis
  readonly #driver: LoadDriver
  #isCalm = false

  /** @param source of the cluster that was backed up, and has stopped */
  constructor(source: TieringContext) {
    const { kernel, plan, random, onFailure } = source
    const { nodes, hasStore } = source.tiering.restore!
    const onTrace = (line: string): void => source.onTrace(`restored ${line}`)
    const network = new SimulatedNetwork({
      random: random('restored network'),
      link: { latency: plan.latency, bytesPerMs: plan.bytesPerMs },
    })
    const cluster = new SimulatedCluster({
      ...{ kernel, network, nodes, onTrace },
      voters: 1,
      streams: new RandomStreams(random('restored cluster').u32()),
      buckets: source.cluster.buckets,
      diskSpeed: plan.disk,
      settings: { ...plan.settings, ...(hasStore ? storeSettings(plan) : {}), 'backup.interval.ms': 0 },
      onFailure: ({ node, reason, error }) =>
        onFailure(new Error(`JEP-4: restored node ${node}: ${reason}`, { cause: error })),
      onLoggedError: (node, text) =>
        onFailure(new Error(`JEP-4: restored node ${node} logged an error: ${text}`)),
    })
    this.#nemesis = new Nemesis({
      ...{ kernel, network, cluster, onTrace },
      random: random('restored nemesis'),
      config: {
        ...plan,
        faults: plan.faults.filter((name) => FAULTS.includes(name)),
        faultEveryMs: 400,
        faultLastsMs: 200,
      },
      onFault: () => source.onMark('fault during a restore'),
    })
    this.#context = { ...source, cluster, network, onTrace, isCalm: () => this.#isCalm }
    this.#driver = new LoadDriver(this.#context)
  }

  /** @throws InvariantViolation */
  async check(backupId: string, allCuts: readonly LogCut[]): Promise<void> {
    const { cluster, tiering, image, onMark } = this.#context
    const { client } = this.#driver.process
    const { restores } = client.admin
    // The coordinators write to the internal topics at once.
    const cuts = allCuts.filter(({ log }) => !isInternalTopicName(log.model.topic))
    await this.#awaitHealthy()
    const download = randomChance(this.#context.random('restored in place'), 50) ? false : null
    const restoreId = await this.#retryUntilSuccess(() =>
      restores.start({ from: STORE_URL, backupId, configs: KEEPS_RECORDS, download }),
    )
    const useEarly = async (): Promise<void> => {
      await this.#retryUntilSuccess(() => restores.wait(restoreId, { until: 'usable', ...LIMIT }))
      await Promise.all(cuts.map((cut) => this.#checkReplica(cut, 'leader')))
      await Promise.all(
        cuts.filter(({ log }) => log.model.topic === ORDERS).map((cut) => this.#checkWrite(cut)),
      )
      for (const { topic } of await this.#retryUntilSuccess(() => restores.listInPlace(LIMIT))) {
        await this.#retryUntilSuccess(() => restores.download(topic, LIMIT))
        await this.#retryUntilSuccess(() => restores.waitForDownload(topic, LIMIT))
      }
    }
    await Promise.all([useEarly(), this.#injectFaults()])
    await this.#retryUntilSuccess(() => restores.wait(restoreId, LIMIT))
    const bucket = cluster.buckets.get(BUCKET)
    const sourcePrefix = `${image().clusterId}/`
    await this.#driver.settle(
      'GARBAGE',
      () => bucket.keys(`${sourcePrefix}pins/`).map((key) => `${key} stays`)[0] ?? null,
    )
    // Up to here the ledger has guarded the source's objects (OBJ-11). A complete restore must do without them, and without caches.
    bucket.onChange = null
    for (const key of bucket.keys(sourcePrefix)) bucket.remove(key)
    await this.#stopNodes()
    await this.#awaitHealthy()
    const { topics, topicIds } = activeControllerImage(cluster)!
    await Promise.all(
      cuts.flatMap((cut) => {
        const { topic, partition } = cut.log.model
        return topics
          .get(topicIds.get(topic)!)!
          .partitions[partition]!.replicas.map((id) => this.#checkReplica(cut, id))
      }),
    )
    onMark(`restored ${tiering.restore!.hasStore ? 'with' : 'without'} a store`)
    await client.close()
  }

  async #injectFaults(): Promise<void> {
    const { clock } = this.#driver.process
    this.#nemesis.start()
    const storeFaults = injectStoreFaults({
      ...this.#context,
      clock,
      random: this.#context.random('restored store'),
      meanMs: 200,
    })
    await sleep(clock, FAULTS_LAST_MS)
    this.#isCalm = true
    this.#nemesis.stop()
    await storeFaults
    await this.#awaitHealthy()
  }

  /** Reaching the end offset also shows that no transaction is open (OBJ-25). */
  async #checkReplica(cut: LogCut, readFrom: 'leader' | number): Promise<void> {
    const { topic, partition, name } = cut.log.model
    const records: ReadRecord[] = []
    let from = cut.startOffset
    await this.#driver.settle('RESTORE', async () => {
      while (from < cut.endOffset) {
        try {
          const page = await this.#driver.process.client.read({ topic, partition, from, readFrom, ...LIMIT })
          if (page.nextOffset === from) return `${name}: reads stay at ${from} of ${cut.endOffset}`
          records.push(...page.records.filter(({ offset }) => offset < cut.endOffset))
          from = page.nextOffset
        } catch (error) {
          const { code, message } = tolerate(this.#context, 'reader', error)
          demand(code !== 'OFFSET_OUT_OF_RANGE', 'RESTORE', () => message)
          return message
        }
      }
      return null
    })
    cut.log.checkRestored(`the restored replica (${readFrom})`, 'RESTORE', cut, records)
  }

  /** A new producer must not be taken for one of the old cluster (OBJ-24). */
  async #checkWrite({ log, endOffset }: LogCut): Promise<void> {
    const { topic, partition, name } = log.model
    const producer = this.#driver.process.client.producer()
    const { offset } = await producer.send({ topic, partition, value: 'after the restore' })
    demand(
      offset === endOffset,
      'RESTORE',
      () => `${name} was restored up to ${endOffset}, but a new record got offset ${offset}`,
    )
    await producer.close()
  }

  #awaitHealthy(): Promise<void> {
    const { cluster } = this.#context
    return this.#driver.settle('LIVENESS', () => {
      for (const node of cluster.nodes) node.start()
      return unhealthyReason(cluster)
    })
  }

  #stopNodes(): Promise<void> {
    const { nodes } = this.#context.cluster
    const runs = nodes.map((node) => node.currentIncarnation)
    return this.#driver.settle('LIVENESS', () => {
      const running = nodes.filter((node, i) => runs[i] !== null && node.currentIncarnation === runs[i])
      for (const node of running) node.stop()
      return running.length === 0 ? null : `the restored ${running[0]!.name} does not stop`
    })
  }

  #retryUntilSuccess<T>(request: () => Promise<T>): Promise<T> {
    return retryUntilSuccess(this.#context, this.#driver, request)
  }
}
