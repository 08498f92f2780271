// The records that `vltava produce` has stored are gone if their topic is deleted and created again, and may be gone after a forced recovery
// of the cluster. A topic's "history" is a short text that changes with either.
import { crc32 } from 'node:zlib'
import type { TopicDescription } from '../../client/admin/describe-topic.ts'
import { Client } from '../../client/client.ts'
import { knownRecoveryCount } from '../../client/cluster/client-context.ts'
import { toVltavaError } from '../../model/errors.ts'

const DESCRIBE_TIMEOUT_MS = 2_000

export const HISTORY_ADVICE =
  'Load the input into a new topic, or compare the topic with it and give --lines the numbers of the missing lines'

export function historyOf(client: Client, { id }: TopicDescription): string {
  return crc32(`${id} ${knownRecoveryCount(Client.contextOf(client))}`).toString(16)
}

/** Asks the cluster, because a run that has waited for its input has not heard from it. If it does not answer, what is known counts. */
export async function hasNewHistory(
  client: Client,
  topic: TopicDescription,
  history: string,
): Promise<boolean> {
  try {
    const now = await client.admin.describeTopic(topic.name, { timeoutMs: DESCRIBE_TIMEOUT_MS })
    return historyOf(client, now) !== history
  } catch (thrown) {
    return toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION' || historyOf(client, topic) !== history
  }
}
