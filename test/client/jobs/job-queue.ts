// The queue `q` on the topics `jobs` and `results`, inside `simulate()`.

import { type Client, type Job, PermanentError, text } from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { waitingOn } from '../../support/cluster-wait.ts'
import { logOfWarnings } from '../shop.ts'

export const queue = 'q'
export const unique = 'until-finished'

export function open(client: Client) {
  const jobs = client.topic('jobs', { value: text() })
  const results = client.topic('results', { value: text() })
  const job = (id: string, key?: string) => jobs.job({ queue, id, key })
  /** Creates a queue without starting a worker. */
  const createQueue = (name = queue) =>
    client.admin.queues.reset({ queue: name, topics: ['jobs'], to: 'beginning' })
  return { client, jobs, results, job, createQueue }
}

/** A client that collects the details of its warnings. */
export function openWatched(sim: Simulation, options: Parameters<Simulation['client']>[0] = {}) {
  const logged: (readonly [string, string])[] = []
  const log = logOfWarnings((event, { detail }) => logged.push([event, String(detail)]))
  const warnings = (wanted: string) => logged.flatMap(([event, detail]) => (event === wanted ? [detail] : []))
  return { ...open(sim.client({ ...options, log })), warnings }
}

function worldOf(sim: Simulation) {
  const world = open(sim.client())
  const started: string[] = []
  const wait = waitingOn(() => sim, { pollMs: 50, attemptsMax: 1_200 })
  const until = (isTrue: () => unknown) => wait(String(isTrue), async () => Boolean(await isTrue()))
  /** The value says what the job does. */
  const handler = async ({ value, signal }: { value: string; signal: AbortSignal }) => {
    started.push(value)
    if (value === 'reject') throw new PermanentError('no good')
    if (value === 'throw') throw new Error('busy')
    if (value === 'hang')
      await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    return value
  }
  const reaches = (job: Job, state: string) => until(async () => (await job.status()).state === state)
  return { ...world, sim, started, handler, until, reaches }
}

export async function run(
  scenario: (world: ReturnType<typeof worldOf>) => Promise<void>,
  { brokers = 1, seed = 1, settings = {} } = {},
): Promise<void> {
  const all = { 'offsets.topic.num.partitions': 1, ...settings }
  await simulate({ seed, brokers, faults: [], settings: all, limitMs: 900_000 }, async (sim) => {
    const world = worldOf(sim)
    await world.jobs.create({ partitions: 1, queue: true, keyIndex: true })
    await world.results.create({ partitions: 1, keyIndex: true })
    await scenario(world)
  })
}
