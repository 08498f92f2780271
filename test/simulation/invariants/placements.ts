// Checks the placement of replicas in the committed records: they go to brokers that may take them, new partitions use as many
// racks as possible, and no broker is unregistered while it hosts replicas.
import type { MetadataRecord, MetadataRecordOf } from '../../../src/core/metadata/metadata-records.ts'
import type { NodeId, TopicId } from '../../../src/model/ids.ts'
import { type CommittedBroker, CommittedBrokers } from './committed-brokers.ts'
import { demand } from './violation.ts'

type Placed = Pick<MetadataRecordOf<'partition-created'>, 'topicId' | 'partition' | 'replicas'>

export class Placements {
  readonly #brokers = new CommittedBrokers()
  /** By topic and partition index. */
  readonly #replicas = new Map<TopicId, (readonly NodeId[])[]>()
  #spread = 0
  #passedOver = 0

  /** The number of partitions that started in as many racks as possible and could have started in fewer. */
  get spread(): number {
    return this.#spread
  }

  /** The number of placements while a live broker was cordoned. */
  get passedOver(): number {
    return this.#passedOver
  }

  /**
   * Checks a committed batch. Call it once for every batch in the order of the log.
   * @throws InvariantViolation RACKS, REMOVAL
   */
  committed(records: readonly MetadataRecord[], metadataOffset: number): void {
    const where = `metadata offset ${metadataOffset}`
    for (const record of records) {
      if (record.type === 'partition-created') {
        this.#checkRacks(record, where)
        this.#place(record, where)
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
   * Racks count when every broker that may take replicas has one. These are the live brokers, if they suffice. Otherwise all live
   * brokers get a replica, and the others go to as many further racks as exist.
   */
  #checkRacks({ topicId, partition, replicas }: Placed, where: string): void {
    const open = this.#brokers.all().filter(({ cordoned }) => !cordoned)
    const alive = open.filter(({ fenced, shuttingDown }) => !(fenced || shuttingDown))
    const isEnough = alive.length >= replicas.length
    const chosenFrom = isEnough ? alive : open
    if (chosenFrom.some(({ rack }) => rack === null)) return
    const racksOf = (brokers: readonly CommittedBroker[]): number =>
      new Set(brokers.map(({ rack }) => rack)).size
    const racksCount = racksOf(chosenFrom)
    const used = new Set(replicas.map((id) => this.#brokers.get(id)?.rack)).size
    const possible = isEnough
      ? Math.min(replicas.length, racksCount)
      : Math.min(racksOf(alive) + replicas.length - alive.length, racksCount)
    demand(
      used === possible,
      'RACKS',
      () =>
        `${where}: ${topicId}/${partition} is placed on ${replicas.join(',')} in ${used} racks of ${possible}`,
    )
    if (replicas.length > 1 && racksCount < chosenFrom.length && replicas.length < chosenFrom.length)
      this.#spread++
  }
}
