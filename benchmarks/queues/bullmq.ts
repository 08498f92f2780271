// BullMQ is faster if it keeps no finished jobs, and slower with the auto-pipelining of ioredis.
import { fail, loadPackage } from '../peers/clients/driver.js'
import type { JobDriver } from './job-driver.js'
import { idOf, type Job } from './jobs.js'

interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: Job): Promise<unknown>
    addBulk(jobs: readonly { readonly name: string; readonly data: Job }[]): Promise<unknown>
    getJobCountByTypes(...types: readonly string[]): Promise<number>
    obliterate(): Promise<void>
    close(): Promise<void>
  }
  readonly Worker: new (
    name: string,
    handler: (job: { readonly data: Job }) => Promise<void>,
    options: object,
  ) => {
    on(event: 'error', listener: (error: Error) => void): void
    waitUntilReady(): Promise<unknown>
    close(): Promise<void>
  }
}

export async function connect(port: string): Promise<JobDriver> {
  const { Queue, Worker } = await loadPackage<BullMq>('bullmq')
  const connection = { host: '127.0.0.1', port: Number(port) }
  return {
    async create(name, _partitions, _keys, ids) {
      const queue = new Queue(name, { connection })
      return {
        add: (jobs) =>
          jobs.length === 1
            ? queue.add('job', jobs[0]!)
            : queue.addBulk(
                jobs.map((data) => ({ name: 'job', data, ...(ids && { opts: { jobId: idOf(data, ids) } }) })),
              ),
        async work(concurrency, handler) {
          const options = { connection, concurrency, removeOnComplete: { count: 0 } }
          const worker = new Worker(name, ({ data }) => handler(data), options)
          worker.on('error', fail)
          await worker.waitUntilReady()
          return worker
        },
        unfinishedCount: () => queue.getJobCountByTypes('waiting', 'active', 'delayed', 'failed'),
        async remove() {
          await queue.obliterate()
          await queue.close()
        },
      }
    },
  }
}
