import type { MetadataRecord } from '../../../src/core/metadata/metadata-records.ts'
import type { NodeId } from '../../../src/model/ids.ts'

export interface CommittedBroker {
  readonly fenced: boolean
  readonly shuttingDown: boolean
  readonly cordoned: boolean
  readonly rack: string | null
  readonly host: string | undefined
}

/** The state of the brokers, computed from the committed records alone and not from the images of nodes. */
export class CommittedBrokers {
  readonly #brokers = new Map<NodeId, CommittedBroker>()
  #standbyIds: readonly NodeId[] = []

  get(brokerId: NodeId): CommittedBroker | undefined {
    return this.#brokers.get(brokerId)
  }

  all(): readonly CommittedBroker[] {
    return [...this.#brokers.values()]
  }

  /** The brokers that may take replicas. */
  open(): readonly CommittedBroker[] {
    return [...this.#brokers]
      .filter(([id, { cordoned }]) => !cordoned && !this.#standbyIds.includes(id))
      .map(([, broker]) => broker)
  }

  /** Applies a record. Call it for every record in the order of the log. */
  committed(record: MetadataRecord): void {
    switch (record.type) {
      case 'broker-registered': {
        const { brokerId, rack, host } = record
        const cordoned = this.#brokers.get(brokerId)?.cordoned ?? false
        this.#brokers.set(brokerId, { fenced: true, shuttingDown: false, cordoned, rack, host })
        return
      }
      case 'broker-fencing-changed': {
        const { fenced, shuttingDown } = record
        this.#change(record.brokerId, { fenced, shuttingDown })
        return
      }
      case 'broker-cordon-changed':
        this.#change(record.brokerId, { cordoned: record.cordoned })
        return
      case 'kafka-address-changed':
        if (record.host !== undefined) this.#change(record.brokerId, { host: record.host })
        return
      case 'standbys-changed':
        this.#standbyIds = record.nodeIds
        return
      case 'broker-unregistered':
        this.#brokers.delete(record.brokerId)
        return
      default:
    }
  }

  #change(brokerId: NodeId, change: Partial<CommittedBroker>): void {
    const broker = this.#brokers.get(brokerId)
    if (broker !== undefined) this.#brokers.set(brokerId, { ...broker, ...change })
  }
}
