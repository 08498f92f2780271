// Asks a leader whether this client may write a key, without writing it. `describe-permissions` cannot tell, because it knows nothing
// of tokens that cover only some keys.
//
// The requests name a partition that no topic has. A broker authorizes the keys of a request before it looks for their partition, so
// it responds either with the denial or with an error about the partition. It reads and stores nothing, and counts no failed write.
import { settledWithin } from '../../base/async/waiting.ts'
import { fromWireError, type WireError } from '../../formats/protocol/api.ts'
import { append, getKeys } from '../../formats/protocol/keys.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { Call, type Route, toBroker } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { leaderOf, type TopicView } from '../cluster/cluster-view.ts'

const ABSENT_PARTITION = { partition: 2 ** 31 - 1, currentLeaderEpoch: -1 } as const

const EMPTY_ITEM = {
  batchBytes: 0,
  isIdGenerated: true,
  condition: 'none',
  expectedOffset: 0,
  expectedEpoch: -1,
} as const

/** The broker checks the permission again for the real write, so this early check is not worth a longer wait. */
const TIMEOUT_MS = 2_000

export interface KeyWrite {
  readonly key: Uint8Array | null
  /** An update reads its key first. A send needs the permission for the whole topic, and so does any write without a key. */
  readonly kind: 'append' | 'update' | 'send'
}

/**
 * Resolves to the error with which the leader would refuse the write. Resolves to null if the leader would allow it, but also if there is
 * no leader, or the requests fail or time out.
 */
export async function findWriteDenial(
  context: ClientContext,
  topic: TopicView,
  write: KeyWrite,
): Promise<VltavaError | null> {
  // Ask the leader that would get the write. Another broker may be down, or may not know a new ACL yet.
  const partition = write.key === null ? 0 : partitionForKey(write.key, topic.partitions.length)
  const leader = leaderOf(context.metadata.view, topic, partition)
  if (leader === null) return null
  let denial: VltavaError | null = null
  const asking = ask(new Call(context, TIMEOUT_MS), toBroker(leader), topic.topicId, write).then((errors) => {
    denial = errors.find(({ code }) => code === 'TOPIC_AUTHORIZATION_FAILED') ?? null
  })
  await settledWithin(context.environment.clock, [asking], TIMEOUT_MS)
  return denial
}

/** The error of the read comes first, as it would in the write. */
async function ask(
  call: Call,
  route: Route,
  topicId: TopicId,
  { key, kind }: KeyWrite,
): Promise<VltavaError[]> {
  const target = { topicId, ...ABSENT_PARTITION }
  const responses = await Promise.all([
    kind === 'update' && key !== null
      ? call.send(getKeys, { maxWaitMs: 0, partitions: [{ ...target, after: [], keys: [key] }] }, route)
      : null,
    call.send(
      append,
      { partitions: [{ ...target, items: [{ ...EMPTY_ITEM, key: kind === 'send' ? null : key }] }] },
      route,
    ),
  ])
  return responses
    .map((response) => response?.partitions[0]?.error ?? null)
    .filter((error): error is WireError => error !== null)
    .map((error) => fromWireError(error))
}
