// The conditions and the remedies that several parts of the health check share.
import { operand, printableLine, shellQuote } from '../../../base/display.ts'
import type { ProblemSubject } from '../../../model/problems.ts'
import { RECOVERY_LAST_RESORT } from '../../../model/recovery.ts'
import type { TopicHealth } from '../cluster-summary-admin.ts'

export const NO_CONTROLLER_ADVICE = `No leader can be elected and no topic changed. Start a majority of the controllers. ${RECOVERY_LAST_RESORT}`
export const SILENT_VOTER_ADVICE =
  'Elections need a majority of the controllers. If it has stopped, start it again, on an empty disk if its own is lost. If it runs, check its disk and its network.'
export const INCOMPATIBLE_VERSION_ADVICE = 'Upgrade as the message says.'
export const DISK_SPACE_ADVICE =
  'Enlarge the disk, or move replicas to other brokers. Never delete files in the data directory. A lower retention.ms also frees space, but deletes the older records for good.'
export const OFFLINE_LOGS_ADVICE =
  'Its own log names the files. Keep them while their partition has no leader, because they may be the only copy. If the disk is failing, move its replicas to other brokers.'

type CountedCondition = 'offline' | 'belowMinimum' | 'underReplicated'

export type TopicCounts = Pick<
  TopicHealth,
  'name' | 'partitions' | 'atMinimum' | 'condition' | 'worstPartition' | CountedCondition
>

interface Remedy {
  readonly advice: string
  /** The arguments of a `vltava` command that shows more. */
  readonly command: string
}

interface PartitionFinding extends Remedy {
  readonly field: CountedCondition
  /** Completes "3 partitions". */
  readonly words: string
  readonly count: number
  readonly subject: ProblemSubject | undefined
}

export function sumField(
  topics: readonly TopicCounts[],
  field: CountedCondition | 'partitions' | 'atMinimum',
): number {
  return topics.reduce((sum, topic) => sum + topic[field], 0)
}

/** One finding for each condition that some partition is in, the worst first. */
export function partitionFindings(topics: readonly TopicCounts[]): readonly PartitionFinding[] {
  const isAtMinIsr = topics.some(({ condition }) => condition === 'at minimum')
  const kinds = [
    ['offline', 'offline', 'Clients cannot read or write there. The command shows the cause and the remedy.'],
    ['belowMinimum', 'below minimum', 'Writes with acks=all are refused until enough replicas are in sync.'],
    [
      'underReplicated',
      'under-replicated',
      `A replica is down or behind.${isAtMinIsr ? ' One more failure stops writes.' : ''}`,
    ],
  ] as const
  return kinds.flatMap(([field, words, advice]) => {
    const example = topics.findLast((topic) => topic[field] > 0)
    if (example === undefined) return []
    const command = `explain ${operand(example.name)}/${example.worstPartition}`
    const isOneTopic = topics.every((topic) => topic === example || topic[field] === 0)
    const subject = isOneTopic ? { topic: example.name, partition: example.worstPartition } : undefined
    return [{ field, words, advice, command, subject, count: sumField(topics, field) }]
  })
}

/** Whether a suggested command can contain the name. A leading dash would read as an option, and quoting replaces control characters. */
function isTypable(name: string): boolean {
  return printableLine(name) === name && !name.startsWith('-')
}

export function transactionRemedy(transactionalId: string | null): Remedy {
  return {
    advice:
      'Consumers cannot read past an open transaction. Check its producer; if that is gone for good, abort the transaction, which discards its uncommitted records.',
    command:
      transactionalId !== null && isTypable(transactionalId)
        ? `transaction describe ${shellQuote(transactionalId)}`
        : 'transaction list',
  }
}

export function groupRemedy(verdict: 'stalled' | 'falling behind', group: string): Remedy {
  const name = printableLine(group)
  return {
    advice:
      verdict === 'stalled'
        ? `Records wait for ${name}, but its members do not move on. Check their logs.`
        : `Records arrive faster than ${name} processes them. Add members, or make its handler faster.`,
    command: isTypable(group) ? `group describe ${shellQuote(group)}` : 'group list',
  }
}

export function stuckQueueRemedy({
  queue,
  error,
}: {
  readonly queue: string
  readonly error: string
}): Remedy {
  return {
    advice: `The failed records are kept until their letters are written. ${printableLine(error)}`,
    command: queueCommand(queue),
  }
}

export function queueCommand(queue: string): string {
  return isTypable(queue) ? `queue describe ${shellQuote(queue)}` : 'queue list'
}
