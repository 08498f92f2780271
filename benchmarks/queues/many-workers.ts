// A hundred workers on one partition, each with its own connections and one job at a time.
import { randomUUID } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient, json, type ProducerOptions } from '../../dist/client/node.js'
import { fail } from '../peers/clients/driver.js'
import { type Row, soleRow } from '../report/rows.js'
import { takeTurns } from '../turns.js'
import { GROUP, type Job, jobsFrom, Tally } from './jobs.js'
import { type Stage, withinGrace } from './stage.js'
import { createJobTopic, jobTopic, removeJobTopic, unfinishedJobs } from './vltava.js'

const HANDLER_MS = 100
/** The linger outlasts the encoding of all jobs, so that they become one batch. */
const ONE_BATCH = { batchBytes: 1_000_000, lingerMs: 200 } as const

interface Load {
  readonly workers: number
  readonly jobs: number
  readonly handlerMs: number
  readonly producer: ProducerOptions
}

interface Outcome {
  /** From the end of the first job until the end of the last. */
  readonly elapsedMs: number
  /** All that the workers received from the brokers meanwhile. */
  readonly receivedBytes: number
}

export async function measureManyWorkers(stage: Stage): Promise<readonly Row[]> {
  const workers = workerCount(stage)
  const idealMs = stage.pace.small ? 3 * HANDLER_MS : 2 * stage.pace.turnMs
  const turn = async (): Promise<{ figure: number }> => {
    const jobs = (workers * idealMs) / HANDLER_MS
    const { elapsedMs } = await run(stage, { workers, jobs, handlerMs: HANDLER_MS, producer: {} })
    return { figure: (100 * idealMs) / (HANDLER_MS + elapsedMs) }
  }
  const [series] = await takeTurns(stage, { scenario: 'workers', unit: ' %' }, [
    { title: 'Vltava', warmTurns: 1, turn },
  ])
  const measure = `${workers} workers, one partition, ${HANDLER_MS} ms a job: share of the ideal rate`
  return [soleRow(measure, series!)]
}

/** a broker that sent the whole batch to each worker would send about 700,000 bytes for a job. */
export async function measureLargeBatch(stage: Stage): Promise<readonly Row[]> {
  const workers = workerCount(stage)
  const jobs = 100 * workers
  const series = await takeTurns(
    stage,
    { scenario: 'large-batch', unit: ' B' },
    (['none', 'lz4'] as const).map((compression) => ({
      title: compression === 'none' ? 'batch' : `${compression} batch`,
      warmTurns: 0,
      async turn() {
        const producer = { ...ONE_BATCH, compression }
        const { elapsedMs, receivedBytes } = await run(stage, { workers, jobs, handlerMs: 0, producer })
        return { figure: receivedBytes / jobs, note: `${Math.round((1_000 * jobs) / elapsedMs)} jobs/s` }
      },
    })),
  )
  return series.map((one) =>
    soleRow(
      `${workers} workers share one ${one.title} of ${jobs.toLocaleString('en')} jobs: bytes for a job`,
      one,
    ),
  )
}

function workerCount({ pace }: Stage): number {
  return pace.small ? 10 : 100
}

async function run(stage: Stage, { workers: count, jobs, handlerMs, producer }: Load): Promise<Outcome> {
  const { bootstrap } = await stage.vltava()
  const name = randomUUID()
  const sender = createClient({ bootstrap })
  await createJobTopic(sender, name, 1)
  const sockets: Socket[] = []
  const onSocket = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket)
  const receivedBytes = (): number => sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0)
  subscribe('net.client.socket', onSocket)
  const tally = new Tally()
  const handler = async ({ value }: { readonly value: Job }): Promise<void> => {
    if (handlerMs > 0) await delay(handlerMs)
    tally.add(value.id)
  }
  const clients = Array.from({ length: count }, () => createClient({ bootstrap }))
  const workers = clients.map((client) => jobTopic(client, name).work(GROUP, handler, { concurrency: 1 }))
  for (const { done } of workers) done.catch(fail)
  await withinGrace('the workers are ready', Promise.all(workers.map((worker) => worker.ready())))
  const bytesBefore = receivedBytes()
  const topic = sender.topic(name, { value: json<Job>(), producer: sender.producer(producer) })
  await topic.sendAll(jobsFrom(0, jobs).map((value) => ({ value })))
  await withinGrace('all jobs are processed', tally.reach(jobs), (jobs * handlerMs) / count)
  const outcome = {
    elapsedMs: performance.now() - tally.firstMs,
    receivedBytes: receivedBytes() - bytesBefore,
  }
  unsubscribe('net.client.socket', onSocket)
  await Promise.all(workers.map((worker) => worker.close()))
  await Promise.all(clients.map((client) => client.close()))
  tally.verify(jobs)
  const left = await unfinishedJobs(sender)
  if (left !== 0) throw new Error(`the brokers still have ${left} of ${jobs} jobs`)
  await removeJobTopic(sender, name)
  await sender.close()
  return outcome
}
