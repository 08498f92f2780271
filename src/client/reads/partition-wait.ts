// Lets a call that has reached an open transaction in one partition wait for it, before it reports that partition's end.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import type { TopicId } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import { type CallAbort, neverAborted } from '../common/abort.ts'
import type { TopicPartition } from '../common/records.ts'
import { ownTransactions } from './own-transactions.ts'
import { findBlockedPartitions, requireComplete, TRANSACTION_WAIT_MS } from './transaction-wait.ts'
import { withTransactionalIds } from './transactional-ids.ts'

/**
 * Resolves once every record that is committed now can be read.
 * @throws VltavaError TRANSACTION_STILL_OPEN after `timeoutMs`, or as a lookup of offsets does
 */
export async function waitForPartition(
  context: ClientContext,
  { topic, partition }: TopicPartition,
  abort: CallAbort = neverAborted(),
  timeoutMs: number = TRANSACTION_WAIT_MS,
): Promise<void> {
  const { clock } = context.environment
  let topicId: TopicId | undefined
  const blocked = await findBlockedPartitions({
    topic,
    timeoutMs,
    clock,
    own: ownTransactions(context, abort),
    lookUp: () =>
      fetchOffsets(new Call(context, TRANSACTION_WAIT_MS, abort), topic, {
        isolation: 'read_uncommitted',
        queriesFor: (found) => {
          topicId = found.topicId
          return new Map([[partition, { type: 'latest' }]])
        },
      }),
    sleep: (delayMs) => abort.step(() => new InterruptibleSleep(clock).sleep(delayMs)),
  })
  requireComplete(
    await withTransactionalIds(new Call(context, TRANSACTION_WAIT_MS, abort), topicId!, blocked),
  )
}
