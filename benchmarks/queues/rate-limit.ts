// A rate limit over twelve partitions and five workers: how much of it they use, and the largest burst that their handlers see.
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '../../dist/client/node.js'
import type { Vltava } from '../kafka/systems.js'
import { fail } from '../peers/clients/driver.js'
import { type Row, soleRow } from '../report/rows.js'
import { GROUP, jobsFrom, Tally } from './jobs.js'
import { type Stage, withinGrace } from './stage.js'
import { createJobTopic, jobTopic, removeJobTopic } from './vltava.js'

const PARTITIONS = 12
const WORKERS = 5
const LOADS = [10, 1_000].flatMap((rate) => [false, true].map((hasFailover) => ({ rate, hasFailover })))

type Load = (typeof LOADS)[number]

export async function measureRateLimit(stage: Stage): Promise<readonly Row[]> {
  const { pace, print } = stage
  const rows: Row[] = []
  const seconds = pace.headlineTurnMs / 1_000
  for (const load of pace.small ? LOADS.slice(0, 1) : LOADS) {
    const title = `a limit of ${load.rate.toLocaleString('en')}/s${load.hasFailover ? ', with a failover' : ''}`
    const used: number[] = []
    const busiest: number[] = []
    for (let round = 0; round < pace.rounds; round++) {
      const startsMs = await run(await stage.vltava(), load, pace.headlineTurnMs)
      used.push((100 * startsMs.length) / (load.rate * seconds))
      busiest.push((100 * mostInOneSecond(startsMs)) / load.rate)
      print(`queues: ${title}: ${used.at(-1)} % used, ${busiest.at(-1)} % in the busiest second`)
    }
    rows.push(
      soleRow(`${title}: share used`, { unit: ' %', samples: used, seconds }),
      soleRow(`${title}: busiest second`, { unit: ' %', samples: busiest, seconds }),
    )
  }
  return rows
}

/** Resolves to the times at which handlers started. */
async function run(
  vltava: Vltava,
  { rate, hasFailover }: Load,
  durationMs: number,
): Promise<readonly number[]> {
  const { bootstrap } = vltava
  const name = randomUUID()
  const sender = createClient({ bootstrap })
  const topic = await createJobTopic(sender, name, PARTITIONS)
  const jobs = jobsFrom(0, (2 * rate * durationMs) / 1_000)
  await topic.sendAll(jobs.map((value) => ({ value, partition: value.id % PARTITIONS })))
  const tally = new Tally()
  const startsMs: number[] = []
  const clients = Array.from({ length: WORKERS }, () => createClient({ bootstrap }))
  const workers = clients.map((client) =>
    jobTopic(client, name).work(
      GROUP,
      ({ value }) => {
        tally.add(value.id)
        startsMs.push(performance.now())
      },
      { concurrency: 50, rateLimit: { max: rate, per: '1s' } },
    ),
  )
  for (const { done } of workers) done.catch(fail)
  await withinGrace('the first job starts', tally.reach(1))
  const { coordinator } = await sender.admin.queues.describe(GROUP)
  await delay(durationMs / 2)
  if (hasFailover) process.kill(vltava.pids()[coordinator - 1]!, 'SIGKILL')
  await delay(durationMs / 2)
  await Promise.all(workers.map((worker) => worker.close()))
  await Promise.all(clients.map((client) => client.close()))
  await vltava.revive()
  await removeJobTopic(sender, name)
  await sender.close()
  return startsMs.filter((atMs) => atMs < tally.firstMs + durationMs)
}

function mostInOneSecond(timesMs: readonly number[]): number {
  let most = 0
  let first = 0
  for (const [last, atMs] of timesMs.entries()) {
    while (atMs - timesMs[first]! >= 1_000) first++
    most = Math.max(most, last - first + 1)
  }
  return most
}
