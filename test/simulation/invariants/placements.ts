// Checks the placement of replicas in the committed records: they go to brokers that may take them, new partitions are spread
// over racks and hosts as well as possible, and no broker is unregistered while it hosts replicas.
import type { MetadataRecord, MetadataRecordOf } from '../../../src/core/metadata/metadata-records.ts'
import type { NodeId, TopicId } from '../../../src/model/ids.ts'
import { type CommittedBroker, CommittedBrokers } from './committed-brokers.ts'
import { demand } from './violation.ts'

type Placed = Pick<MetadataRecordOf<'partition-created'>, 'topicId' | 'partition' | 'replicas'>

const MIN_ISR_DEFAULT = 2

export class Placements {
  readonly #brokers = new CommittedBrokers()
  /** By topic and partition index. */
  readonly #replicas = new Map<TopicId, (readonly NodeId[])[]>()
  /** No simulation sets a default for the cluster. */
  readonly #minIsrs = new Map<TopicId, number>()
  #spread = 0
  #duringOutage = 0
  #passedOver = 0

  /** The number of partitions that started in as many racks as possible and could have started in fewer. */
  get spread(): number {
    return this.#spread
  }

  /** The number of partitions that got a replica on a broker that was down, although enough others were up. */
  get duringOutage(): number {
    return this.#duringOutage
  }

  /** The number of placements while a live broker was cordoned. */
  get passedOver(): number {
    return this.#passedOver
  }

  /**
   * Checks a committed batch. Call it once for every batch in the order of the log.
   * @throws InvariantViolation RACKS, HOSTS, REMOVAL
   */
  committed(records: readonly MetadataRecord[], metadataOffset: number): void {
    const where = `metadata offset ${metadataOffset}`
    for (const record of records) {
      if (record.type === 'partition-created') {
        this.#place(record, where)
        this.#checkSpread(record, where)
      }
      if (record.type === 'topic-created' || record.type === 'topic-configs-changed') {
        const minIsr = record.configs.find(({ name }) => name === 'min.insync.replicas')?.value
        this.#minIsrs.set(record.topicId, Number(minIsr ?? MIN_ISR_DEFAULT))
      }
      if (record.type === 'partition-changed' && record.replicas !== null)
        this.#place({ ...record, replicas: record.replicas }, where)
      if (record.type === 'topic-deleted') this.#replicas.delete(record.topicId)
      if (record.type === 'broker-unregistered') this.#checkRemoval(record.brokerId, where)
      this.#brokers.committed(record)
    }
  }

  #place({ topicId, partition, replicas }: Placed, where: string): void {
    const partitions = this.#replicas.get(topicId) ?? []
    const before = partitions[partition] ?? []
    const added = replicas.filter((id) => !before.includes(id))
    const refused = added.filter((id) => this.#brokers.get(id)?.cordoned !== false)
    demand(
      refused.length === 0,
      'REMOVAL',
      () =>
        `${where}: ${topicId}/${partition} gets replicas on ${refused.join(',')}, cordoned or not registered`,
    )
    const isPassedOver = ({ fenced, cordoned }: CommittedBroker): boolean => cordoned && !fenced
    if (added.length > 0 && this.#brokers.all().some(isPassedOver)) this.#passedOver++
    partitions[partition] = replicas
    this.#replicas.set(topicId, partitions)
  }

  #checkRemoval(brokerId: NodeId, where: string): void {
    demand(
      this.#brokers.get(brokerId)?.fenced === true,
      'REMOVAL',
      () => `${where}: broker ${brokerId} is taken away, which is not fenced`,
    )
    for (const [topicId, partitions] of this.#replicas) {
      const partition = partitions.findIndex((replicas) => replicas.includes(brokerId))
      demand(
        partition === -1,
        'REMOVAL',
        () => `${where}: broker ${brokerId} is taken away, and hosts ${topicId}/${partition}`,
      )
    }
  }

  /**
   * Tries every choice of synchronous replicas that has enough live brokers for a write, or all live ones. None may have fewer pairs in
   * one rack, nor as many of those and fewer on one host. This shares no code with the product, which adds one replica at a time.
   */
  #checkSpread(record: MetadataRecordOf<'partition-created'>, where: string): void {
    const { topicId, partition, replicas, observers } = record
    const open = this.#brokers.open()
    const synchronous = replicas.filter((id) => !observers.includes(id)).map((id) => this.#brokers.get(id)!)
    const placed = `${where}: ${topicId}/${partition} is placed on ${replicas.join(',')}`
    const liveMin = Math.min(
      this.#minIsrs.get(topicId) ?? MIN_ISR_DEFAULT,
      synchronous.length,
      liveCount(open),
    )
    demand(
      liveCount(synchronous) >= liveMin,
      'RACKS',
      () => `${placed}, of which fewer than ${liveMin} synchronous replicas are up`,
    )
    if (liveCount(synchronous) < synchronous.length && liveCount(open) >= synchronous.length)
      this.#duringOutage++
    // The nodes of a simulation all have a rack, or none has.
    if (new Set(open.map(({ rack }) => rack === null)).size > 1) return
    let choices = subsets(open, synchronous.length).filter((choice) => liveCount(choice) >= liveMin)
    for (const [domain, invariant] of [
      ['rack', 'RACKS'],
      ['host', 'HOSTS'],
    ] as const) {
      if (open.some((broker) => broker[domain] === undefined)) return
      const pairs = choices.map((choice) => pairsSharing(choice, domain))
      const [fewest, actual] = [Math.min(...pairs), pairsSharing(synchronous, domain)]
      demand(
        actual === fewest,
        invariant,
        () => `${placed}, where ${actual} pairs share a ${domain} instead of ${fewest}`,
      )
      if (domain === 'rack' && Math.max(...pairs) > fewest) this.#spread++
      choices = choices.filter((_, i) => pairs[i] === fewest)
    }
  }
}

function liveCount(brokers: readonly CommittedBroker[]): number {
  return brokers.filter(({ fenced, shuttingDown }) => !fenced && !shuttingDown).length
}

function pairsSharing(brokers: readonly CommittedBroker[], domain: 'rack' | 'host'): number {
  return subsets(brokers, 2).filter(([a, b]) => a![domain] === b![domain]).length
}

function subsets<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  if (size === 0) return [[]]
  return items.flatMap((item, i) => subsets(items.slice(i + 1), size - 1).map((rest) => [item, ...rest]))
}
