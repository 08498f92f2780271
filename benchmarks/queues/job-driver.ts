// The adapter between the loops of job-client.ts and the library of one contender. Any error ends the process.
import type { Job, JobIds } from './jobs.js'

export interface JobWorker {
  /** Resolves when the server has confirmed every job that the handler has finished. */
  close(): Promise<void>
}

export interface JobQueue {
  /** Resolves when the server has confirmed all the jobs. */
  add(jobs: readonly Job[]): Promise<unknown>
  /** Resolves when the worker is connected. */
  work(concurrency: number, handler: (job: Job) => Promise<void>): Promise<JobWorker>
  /** Asks the server for the jobs that are waiting, active or failed. */
  unfinishedCount(): Promise<number>
  remove(): Promise<void>
}

export interface JobDriver {
  /** @param keys the number of keys whose order the queue must keep; 0 for none */
  create(name: string, partitions: number, keys: number, ids?: JobIds): Promise<JobQueue>
}
