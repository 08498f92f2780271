import { type Client, createClient, json, type Topic } from '../../dist/client/node.js'
import { fail } from '../peers/clients/driver.js'
import type { JobDriver } from './job-driver.js'
import { GROUP, idOf, type Job } from './jobs.js'

export function jobTopic(client: Client, name: string): Topic<Job> {
  return client.topic(name, { value: json<Job>() })
}

/** Three replicas, and the default of an fsync on each. */
export async function createJobTopic(
  client: Client,
  name: string,
  partitions: number,
  keyIndex = false,
): Promise<Topic<Job>> {
  // A deleted topic leaves the disk at once, and not in the turn of another contender.
  const configs = { 'file.delete.delay.ms': '0', ...(keyIndex && { 'key.index': 'true' }) }
  await client.admin.createTopic({ name, partitions, replicationFactor: 3, queue: true, configs })
  return jobTopic(client, name)
}

/** NaN if the brokers do not know. */
export async function unfinishedJobs(client: Client): Promise<number> {
  const { waiting, active, backoff, deadLettering, dead } = await client.admin.queues.describe(GROUP)
  return (waiting ?? Number.NaN) + active + backoff + deadLettering + (dead ?? Number.NaN)
}

/** Also deletes the group and the topics that its workers created. */
export async function removeJobTopic(client: Client, name: string): Promise<void> {
  await client.admin.queues.delete(GROUP)
  for (const topic of await client.admin.listTopics())
    if (topic.name.includes(name)) await client.admin.deleteTopic(topic.name)
}

function checkingOrder(keys: number, handler: (job: Job) => Promise<void>): (job: Job) => Promise<void> {
  const nextIds = Array.from({ length: keys }, (_, key) => key)
  return (job) => {
    if (nextIds[job.id % keys] !== job.id)
      fail(new Error(`job ${job.id} has overtaken job ${nextIds[job.id % keys]}`))
    nextIds[job.id % keys] = job.id + keys
    return handler(job)
  }
}

export async function connect(bootstrap: string): Promise<JobDriver> {
  const client = createClient({ bootstrap })
  return {
    async create(name, partitions, keys, ids) {
      const topic = await createJobTopic(client, name, partitions, ids !== undefined)
      return {
        add(jobs) {
          if (ids !== undefined)
            return topic.sendAll(
              jobs.map((value) => ({ value, id: idOf(value, ids), unique: 'until-finished' })),
            )
          if (keys > 0) return topic.sendAll(jobs.map((value) => ({ value, key: `user-${value.id % keys}` })))
          return jobs.length === 1 ? topic.send(jobs[0]!) : topic.sendAll(jobs.map((value) => ({ value })))
        },
        async work(concurrency, handler) {
          const handle = keys > 0 ? checkingOrder(keys, handler) : handler
          const worker = topic.work(GROUP, ({ value }) => handle(value), {
            concurrency,
            orderByKey: keys > 0,
          })
          worker.done.catch(fail)
          await worker.ready()
          return worker
        },
        unfinishedCount: () => unfinishedJobs(client),
        remove: () => removeJobTopic(client, name),
      }
    },
  }
}
