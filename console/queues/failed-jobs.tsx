// What a queue's page offers for a job that has failed for good: a link to its dead letter, and a retry, which replays that letter.
import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { jobName } from '../../src/client/admin/queues/queue-text.ts'
import type { QueueDescription, QueueTopic } from '../../src/client/browser.ts'
import { describeReplay } from '../../src/client/dead-letters/replay-result.ts'
import type { TimedAddress } from '../../src/client/typed/jobs/job-copies.ts'
import type { Requirement } from '../app/access.ts'
import { useClient } from '../app/client.ts'
import { useAccess } from '../app/permissions.ts'
import { href } from '../app/route.ts'
import { neededToList, neededToReplay } from '../dead-letters/letter-access.ts'
import { type FailedJob, failedJobToQuery, findJobLetters } from '../dead-letters/letter-lookup.ts'
import { ReplayLetterDialog } from '../dead-letters/replay-dialog.tsx'

export type FailedJobActions = (job: TimedAddress) => VNode | null

export interface JobRetry {
  readonly job: FailedJob
  readonly deadLetterTopic: string
}

interface LetterRoute extends Pick<QueueTopic, 'topic'> {
  readonly isReplay: boolean
  readonly deadLetterTopic: string
  readonly toFind: readonly Requirement[]
  readonly toRetry: readonly Requirement[]
}

function letterRoutes({ queue, topics }: QueueDescription): readonly LetterRoute[] {
  return topics.flatMap(({ topic, retryOf, policy: { deadLetterTopic } }) => {
    if (deadLetterTopic === null) return []
    // Only the headers of a replay say which job its letter names.
    const toReadReplay: Requirement[] =
      retryOf === null ? [] : [{ operation: 'read', resource: 'topic', name: topic }]
    return {
      topic,
      isReplay: retryOf !== null,
      deadLetterTopic,
      toFind: [...neededToList(deadLetterTopic), ...toReadReplay],
      toRetry: neededToReplay(deadLetterTopic, { topic: retryOf ?? topic, group: queue }, 'group'),
    }
  })
}

export function useFailedJobActions(
  description: QueueDescription,
  onRetry: (retry: JobRetry) => void,
): FailedJobActions {
  const routes = letterRoutes(description)
  const may = useAccess(routes.flatMap(({ toFind, toRetry }) => [...toFind, ...toRetry]))
  return ({ topic, partition, offset, timestampMs }) => {
    const route = routes.find((one) => one.topic === topic)
    if (route === undefined || !may?.(route.toFind)) return null
    const { deadLetterTopic, isReplay } = route
    const job = { topic, partition, offset, timestampMs, queue: description.queue, isReplay }
    return (
      <>
        {may(route.toRetry) && (
          <button type="button" class="small" onClick={() => onRetry({ job, deadLetterTopic })}>
            Retry…
          </button>
        )}{' '}
        <a href={href(['topics', deadLetterTopic, 'dead-letters'], failedJobToQuery(job))}>Dead letter</a>
      </>
    )
  }
}

export function RetryFailedJobDialog({
  job,
  deadLetterTopic,
  onDone,
  onClose,
}: JobRetry & { readonly onDone: (outcome: string) => void; readonly onClose: () => void }): VNode {
  const client = useClient()
  const find = useCallback(async () => {
    const letters = await findJobLetters(client, deadLetterTopic, job)
    return letters.find(({ isPending }) => isPending) ?? letters[0]
  }, [client, deadLetterTopic, job])
  return (
    <ReplayLetterDialog
      topic={deadLetterTopic}
      title={`Replay the dead letter of job ${jobName(job)}`}
      find={find}
      onReplayed={(result) => onDone(describeReplay(result, 'replay').join(' '))}
      onClose={onClose}
    />
  )
}
