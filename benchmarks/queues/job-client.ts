// The client process of Vltava and of BullMQ: job-client.js DRIVER ADDRESS. It responds to each line of JSON with another.
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { Latencies } from '../../dist/cli/bench/bench-stats.js'
import type { JobDriver, JobQueue } from './job-driver.js'
import { type JobIds, jobsFrom, Tally } from './jobs.js'

const CONCURRENCY = 100
const FILL_BULK_JOBS = 1_000
/** The senders of `flow` pause at a backlog, so that they do not take the worker's processor time for jobs that only wait. */
const FLOW = { senders: 10, bulkJobs: 100, backlogMax: 5_000 } as const

export type JobRequest =
  | {
      readonly verb: 'create'
      readonly name: string
      readonly partitions: number
      readonly keys: number
      readonly ids: JobIds | undefined
      readonly jobs: number
    }
  | { readonly verb: 'drain' | 'flow' | 'lone'; readonly durationMs: number; readonly pauseMs: number }
  | { readonly verb: 'remove' }

export interface JobResponse {
  readonly jobs: number
  /** Jobs per second; for `lone`, the median latency in milliseconds. */
  readonly figure: number
}

const [name, address] = process.argv.slice(2)
const library: { connect(address: string): Promise<JobDriver> } = await import(`./${name}.js`)
const driver = await library.connect(address!)
let queue: JobQueue
let sent = 0

function send(count: number): Promise<unknown> {
  sent += count
  return queue.add(jobsFrom(sent - count, count))
}

/** From the first job until the last one is confirmed. */
async function drain(tally: Tally): Promise<number> {
  const worker = await queue.work(CONCURRENCY, async ({ id }) => tally.add(id))
  await tally.reach(sent)
  await worker.close()
  return (1_000 * sent) / (performance.now() - tally.firstMs)
}

async function flow(tally: Tally, durationMs: number): Promise<number> {
  const worker = await queue.work(CONCURRENCY, async ({ id }) => tally.add(id))
  const endMs = performance.now() + durationMs
  const sender = async (): Promise<void> => {
    while (performance.now() < endMs) {
      await send(FLOW.bulkJobs)
      await tally.reach(sent - FLOW.backlogMax)
    }
  }
  await Promise.all(Array.from({ length: FLOW.senders }, sender))
  await tally.reach(sent)
  await worker.close()
  return (1_000 * sent) / (performance.now() - tally.firstMs)
}

/** From the call that sends a job until its handler starts. */
async function lone(tally: Tally, durationMs: number, pauseMs: number): Promise<number> {
  const latencies = new Latencies()
  let sentMs = 0
  const worker = await queue.work(CONCURRENCY, async ({ id }) => {
    latencies.add(performance.now() - sentMs)
    tally.add(id)
  })
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await delay(pauseMs)) {
    sentMs = performance.now()
    await send(1)
    await tally.reach(sent)
  }
  await worker.close()
  return latencies.summary()!.p50Ms
}

async function execute(request: JobRequest): Promise<number> {
  if (request.verb === 'create') {
    queue = await driver.create(request.name, request.partitions, request.keys, request.ids)
    for (sent = 0; sent < request.jobs; ) await send(Math.min(FILL_BULK_JOBS, request.jobs - sent))
    return 0
  }
  if (request.verb === 'remove') {
    const left = await queue.unfinishedCount()
    if (left !== 0) throw new Error(`the server still has ${left} of ${sent} jobs`)
    await queue.remove()
    return 0
  }
  const tally = new Tally()
  const figure = await { drain, flow, lone }[request.verb](tally, request.durationMs, request.pauseMs)
  tally.verify(sent)
  return figure
}

for await (const line of createInterface(process.stdin)) {
  const figure = await execute(JSON.parse(line))
  console.log(JSON.stringify({ jobs: sent, figure } satisfies JobResponse))
}
process.exit(0)
