// Holds back the response to an erasure until its marker has reached the observers and standbys. They serve consumers, but no commit waits
// for them, so a read that follows the response could otherwise still get the erased records from them. One that the leader has not heard
// from is not waited for: if it was down, it serves no indexed topic before it has caught up.
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { wireError } from '../../formats/protocol/error-schema.ts'
import type { eraseKeys } from '../../formats/protocol/keys/erasure-apis.ts'
import { partitionKey } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { isCommitted, unconfirmed } from './erasure-outcomes.ts'

/** Erasures are rare, so they poll, and the path of a follower's fetch stays as it is. */
const POLL_INTERVAL_MS = 10

type Response = ResponseOf<typeof eraseKeys>

/** If the wait fails, the outcome of the committed erasures becomes `unknown`, so the client repeats them. */
export async function whenReadersHaveMarkers(
  { registry, tasks, environment: { clock } }: Pick<FeatureContext, 'registry' | 'tasks' | 'environment'>,
  { partitions: targets }: RequestOf<typeof eraseKeys>,
  response: Response,
  deadlineMs: number,
): Promise<Response> {
  const partitions = response.partitions.map(async (result, p) => {
    const committed = result.items.filter(isCommitted)
    if (committed.length === 0) return result
    const endOffset = Math.max(...committed.map(({ nextOffset }) => nextOffset))
    const findBehind = (): readonly number[] | undefined =>
      registry
        .find(partitionKey(targets[p]!.topicId, targets[p]!.partition))
        ?.leader?.observersBehind(endOffset)
    let behind = findBehind()
    while (behind !== undefined && behind.length > 0 && clock.monotonicMs() < deadlineMs) {
      await tasks.sleep(POLL_INTERVAL_MS)
      behind = tasks.isStopped ? undefined : findBehind()
    }
    if (behind?.length === 0) return result
    const error =
      behind === undefined
        ? wireError('NOT_LEADER_OR_FOLLOWER')
        : wireError(
            'REQUEST_TIMED_OUT',
            `The key is erased at the leader, but broker ${behind.join(' and ')}, an observer or standby, is behind and may still serve its records. Let it catch up or stop it, and erase again.`,
          )
    return unconfirmed(result, error)
  })
  return { partitions: await Promise.all(partitions) }
}
