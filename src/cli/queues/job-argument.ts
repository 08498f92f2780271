// The `<job>` argument of `vltava queue status`, `cancel` and `result`. It names one job of a queue, either by the id with which the job
// was sent, or by its record, as topic/partition@offset.
import type { Command } from 'commander'
import { parseJobName } from '../../client/admin/queues/queue-text.ts'
import type { Client } from '../../client/client.ts'
import { type JobTarget, jobTopics } from '../../client/job-lookup.ts'
import type { CommonOptions } from '../terminal/client-options.ts'
import { UsageError } from '../terminal/terminal.ts'

export const JOB_HELP = 'topic/partition@offset, such as emails/0@41'

export interface JobFlags extends CommonOptions {
  readonly topic?: string
  readonly key?: string
}

export function withJobArgument(command: Command): Command {
  return command
    .argument('<job>', `the id of the job, or ${JOB_HELP}; always an id with --topic or --key`)
    .option('-t, --topic <topic>', 'the topic of the id (default: the only topic of the queue)')
    .option('-k, --key <key>', 'the key that the id was sent with (default: none)')
}

/** Interprets the `<job>` argument. An id needs a topic; without --topic, that is the queue's only topic. */
export async function resolveJob(
  { admin }: Client,
  queue: string,
  name: string,
  { topic, key }: JobFlags,
): Promise<JobTarget> {
  if (topic !== undefined) return { topic, id: name, key }
  const address = key === undefined ? parseJobName(name) : null
  if (address !== null) return address
  const description = await admin.queues.describe(queue, { countDelayedAndDead: false })
  const topics = jobTopics(description)
  if (topics.length === 1 && !description.hidesTopics) return { topic: topics[0]!, id: name, key }
  const reason = description.hidesTopics
    ? 'ACLs hide topics of the queue'
    : `the queue reads ${topics.join(', ') || 'no topic'}`
  throw new UsageError(`give the topic of the id with --topic, because ${reason}`)
}
