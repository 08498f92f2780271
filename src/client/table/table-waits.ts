// Waits until a table has applied a part of the log.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { CallAbort } from '../common/abort.ts'
import { describeBlockingTransaction } from '../common/records.ts'
import { hashTopicName, parseToken } from '../common/token.ts'
import type { TableFeed } from './table-feed.ts'
import type { PartitionPosition } from './table-progress.ts'

export interface TableWait {
  readonly call: string
  readonly abort: CallAbort
  readonly timeoutMs: number
}

/** Waits until the table has applied the positions that `findPositions` returns. The timeout covers finding them too. */
export async function waitUntilApplied(
  feed: TableFeed,
  { call, abort, timeoutMs }: TableWait,
  findPositions: () => Promise<readonly PartitionPosition[]>,
): Promise<void> {
  const { notifier } = feed
  let found: readonly PartitionPosition[] | VltavaError | null = null
  const isApplied = (): boolean => {
    abort.throwIfAborted()
    feed.throwIfStopped()
    if (found instanceof VltavaError) throw found
    return found !== null && feed.hasApplied(found)
  }
  const onFound = (result: readonly PartitionPosition[] | VltavaError): void => {
    found = result
    notifier.notify()
  }
  const wait = (): Promise<boolean> => {
    findPositions().then(onFound, (thrown: unknown) => onFound(toVltavaError(thrown)))
    return notifier.until(isApplied, timeoutMs)
  }
  if (await abort.step(wait, () => notifier.notify())) return
  const detail = `${call}: the table of "${feed.source.topic}" has not caught up within ${timeoutMs} ms. ${likelyCause(feed)}`
  throw new VltavaError('REQUEST_TIMED_OUT', detail)
}

/** The current end of each partition. It is the high watermark, because an open transaction can hold back acknowledged records. */
export async function currentEnds(feed: TableFeed): Promise<PartitionPosition[]> {
  const { partitions } = await feed.check()
  return [...partitions].map(([partition, { highWatermark }]) => ({
    partition,
    offset: highWatermark,
    leaderEpoch: -1,
  }))
}

/** The positions of a token in the partitions that the table reads. A session's token may name other topics too. */
export async function tokenPositions(feed: TableFeed, token: string): Promise<PartitionPosition[]> {
  const nameHash = hashTopicName(feed.source.topic)
  const positions = parseToken(token).filter(({ topic }) => topic.nameHash === nameHash)
  const fits = (): boolean => {
    const { topicId, partitions } = feed.lastLookup!.topic
    return positions.every(
      ({ topic, partition }) => topic.topicId === topicId && partition < partitions.length,
    )
  }
  if (!fits()) await feed.check()
  if (fits()) return positions.filter(({ partition }) => feed.lastLookup!.partitions.has(partition))
  throw new VltavaError(
    'INVALID_TOKEN',
    `The token belongs to a deleted topic "${feed.source.topic}", or to another cluster. Go on without it.`,
  )
}

function likelyCause({ lastError, lastLookup }: TableFeed): string {
  if (lastError !== null) return lastError.message
  for (const [partition, { openTransaction }] of lastLookup?.partitions ?? [])
    if (openTransaction)
      return `Partition ${partition} was blocked by ${describeBlockingTransaction({ transactionalId: null, ...openTransaction })}.`
  return 'Look for an open transaction or an unavailable partition, or raise the timeout.'
}
