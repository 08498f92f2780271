// Where replicas fit on the disks of the brokers. The controller and the planners of the admin client share these rules (ADR 114). A
// disk's *room* is the free space that new replicas may take.
import { formatByteSize } from '../base/display.ts'
import { boolean, integer, struct } from '../base/schema.ts'
import type { NodeId } from './ids.ts'

/** A disk is short of space if the median broker has this many times its room. It would be full long before the others. */
const SHORT_OF_SPACE_FACTOR = 8
/** The most brokers that one message names. */
const NAMED_BROKERS_MAX = 5

export interface DiskReport {
  readonly roomBytes: number
  readonly isLow: boolean
  readonly isFull: boolean
  /** Whether the broker leaves its work to others, because its disk is much worse than theirs. It is not in the report on the wire. */
  readonly isSidelined?: boolean
}

export const diskReportSchema = /* @__PURE__ */ struct({
  /** How much new replicas may take: the free space down to halfway between the warning threshold and the refusal of records. */
  roomBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** Whether the disk usage has passed the warning threshold. */
  isLow: boolean(),
  /** Whether the broker refuses records. */
  isFull: boolean(),
})

/** The room that is left on each disk while a plan hands it out. A broker without a report has no limit. */
export class DiskRoom {
  readonly #reports: ReadonlyMap<NodeId, DiskReport>
  readonly #takenBytes = new Map<NodeId, number>()
  readonly #medianBytes: number

  constructor(reports: ReadonlyMap<NodeId, DiskReport> = new Map()) {
    this.#reports = reports
    const sorted = [...reports.values()].map(({ roomBytes }) => roomBytes).sort((a, b) => a - b)
    this.#medianBytes = sorted[sorted.length >> 1] ?? 0
  }

  leftBytes(brokerId: NodeId): number {
    const roomBytes = this.#reports.get(brokerId)?.roomBytes ?? Number.POSITIVE_INFINITY
    return Math.max(0, roomBytes - (this.#takenBytes.get(brokerId) ?? 0))
  }

  fits(brokerId: NodeId, bytes: number): boolean {
    return bytes <= this.leftBytes(brokerId)
  }

  isFull(brokerId: NodeId): boolean {
    return this.#reports.get(brokerId)?.isFull === true
  }

  take(brokerId: NodeId, bytes: number): void {
    this.#takenBytes.set(brokerId, (this.#takenBytes.get(brokerId) ?? 0) + bytes)
  }

  /**
   * 2 for a full or sidelined disk, 1 for one that is short of space, and otherwise 0. Partitions grow, so even an empty one goes
   * to a broker with a shortage only if no other spreads it as well.
   */
  shortage(brokerId: NodeId): number {
    const report = this.#reports.get(brokerId)
    if (report === undefined) return 0
    if (report.isFull || report.isSidelined) return 2
    return Number(report.isLow || report.roomBytes * SHORT_OF_SPACE_FACTOR < this.#medianBytes)
  }

  /** Completes a sentence about replicas that fit on none of these brokers. */
  lackText(brokerIds: readonly NodeId[], bytes: number): string {
    const rooms = brokerIds
      .toSorted((a, b) => this.leftBytes(b) - this.leftBytes(a) || a - b)
      .slice(0, NAMED_BROKERS_MAX)
      .map((id) => {
        if (this.isFull(id)) return `the disk of broker ${id} is full`
        const takenBytes = this.#takenBytes.get(id) ?? 0
        const taken = takenBytes === 0 ? '' : ` after ${sizeText(takenBytes)} for other moves`
        return `broker ${id} has room for ${sizeText(this.leftBytes(id))}${taken}`
      })
    return `needs ${sizeText(bytes)} of disk space, but ${rooms.join(', and ')}; free some space, enlarge a disk or add a broker`
  }
}

function sizeText(bytes: number): string {
  return bytes < 1024 ? `${bytes} bytes` : formatByteSize(bytes)
}
