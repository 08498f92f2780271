// Why a partition has no leader, and the remedy that fits. Health checks, `explain`, the console and client errors all say this.
//
// A replica is *eligible* if it is in the ISR or the ELR. An eligible replica counts as *complete*, which means that it should have all
// acknowledged records, unless crash recovery has truncated its log.
import { operand, withOptions } from '../base/display.ts'
import type { NodeId, PartitionIndex } from './ids.ts'

export interface OfflinePartition {
  readonly partition: PartitionIndex
  readonly replicas: readonly NodeId[]
  readonly isr: readonly NodeId[]
  readonly elr: readonly NodeId[]
  /** The ELR members whose logs crash recovery has truncated. */
  readonly cutOff: readonly NodeId[]
}

export interface OfflineCause {
  /**
   * - `complete-down`: a replica with all acknowledged records is down.
   * - `truncated-down`: all eligible logs were truncated, and one that may be the longest is down.
   * - `electing`: the eligible replicas run, so the controller is about to elect one.
   * - `some-down`: no replica is known to be complete, and one that may have the most is down.
   * - `none-complete`: all replicas run, and none is known to be complete.
   */
  readonly kind: 'complete-down' | 'truncated-down' | 'electing' | 'some-down' | 'none-complete'
  /** The brokers to start. */
  readonly down: readonly NodeId[]
}

export function offlineCause(
  { replicas, isr, elr, cutOff }: OfflinePartition,
  isAlive: (brokerId: NodeId) => boolean,
): OfflineCause {
  const eligible = [...isr, ...elr]
  const intact = eligible.filter((brokerId) => !cutOff.includes(brokerId))
  if (intact.length > 0)
    return intact.some(isAlive) ? { kind: 'electing', down: [] } : { kind: 'complete-down', down: intact }
  const down = (eligible.length > 0 ? eligible : replicas).filter((brokerId) => !isAlive(brokerId))
  if (eligible.length > 0) return { kind: down.length > 0 ? 'truncated-down' : 'electing', down }
  return { kind: down.length > 0 ? 'some-down' : 'none-complete', down }
}

/** The arguments of the command that shows what an unclean election of one partition would lose. */
export function electionCommand(topic: string, partition: PartitionIndex): string {
  return withOptions(`partition elect ${operand(topic)}`, ` --partition ${partition} --unclean`)
}

/** How to make a standby's log the one that an unclean election chooses. */
export function promotionAdvice(standbyId: NodeId): string {
  return `run "vltava standby promote ${standbyId}", and repeat the election`
}

/** @param election the arguments of the command that would elect a leader, without `--yes` */
export function offlineRemedy({ kind, down }: OfflineCause, election: string): string {
  const start = `Start ${down.length === 1 ? 'broker' : 'brokers'} ${down.join(', ')}`
  const elect = `"vltava ${election}" compares the replicas and any standbys, and shows what an election would lose.`
  switch (kind) {
    case 'complete-down':
      return `${start}, where all acknowledged records are. Only if that is impossible: ${elect}`
    case 'truncated-down':
      return `${start}: a crash has cut the logs of all eligible replicas short, and the longest will lead. Only if that is impossible: ${elect}`
    case 'electing':
      return 'The eligible replicas run, and the controller elects one once it has heard from all that run.'
    case 'some-down':
      return `No replica is known to be complete. ${start} if you can, where most records may be. Then ${elect}`
    case 'none-complete':
      return `All replicas run, but none is known to be complete, as after journal damage, a lost or rolled-back disk, or a crash without fsync. ${elect}`
  }
}

export function offlineReason(
  topic: string,
  partition: OfflinePartition,
  isAlive: (brokerId: NodeId) => boolean,
): string {
  return offlineRemedy(offlineCause(partition, isAlive), electionCommand(topic, partition.partition))
}

export function isAliveAmong(
  brokers: readonly { readonly brokerId: NodeId; readonly fenced: boolean }[],
): (brokerId: NodeId) => boolean {
  const alive = new Set(brokers.filter(({ fenced }) => !fenced).map(({ brokerId }) => brokerId))
  return (brokerId) => alive.has(brokerId)
}
