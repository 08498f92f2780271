// A million ordered jobs of one key, and a hundred workers of which all but one are idle, on brokers with 256 MiB (JOB-19).
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '../../dist/client/node.js'
import { LIMIT_BYTES, type MemorySample, MIB, sampleMemory, withLimitedCluster } from '../memory/container.js'
import { fail } from '../peers/clients/driver.js'
import { type Row, soleRow } from '../report/rows.js'
import { GROUP, jobsFrom } from './jobs.js'
import { type Stage, withinGrace } from './stage.js'
import { createJobTopic, jobTopic } from './vltava.js'

const BULK_JOBS = 5_000
const SAMPLE_INTERVAL_MS = 1_000

export function measureOneKey({ pace }: Stage): Promise<readonly Row[]> {
  const [jobs, workerCount] = pace.small ? [3 * BULK_JOBS, 3] : [1_000_000, 100]
  return withLimitedCluster(3, async ({ bootstrap, nodes }) => {
    const clients = Array.from({ length: workerCount }, () => createClient({ bootstrap }))
    const topic = await createJobTopic(clients[0]!, 'one-key', 1)
    for (let sent = 0; sent < jobs; sent += BULK_JOBS)
      await topic.sendAll(jobsFrom(sent, BULK_JOBS).map((value) => ({ key: 'tenant', value })))
    let nextId = 0
    const workers = clients.map((client) =>
      jobTopic(client, topic.name).work(
        GROUP,
        ({ value }) => {
          if (value.id !== nextId++) fail(new Error(`job ${value.id} is out of order`))
        },
        { concurrency: 10, orderByKey: true },
      ),
    )
    for (const { done } of workers) done.catch(fail)
    await withinGrace('the workers are ready', Promise.all(workers.map((worker) => worker.ready())))
    const [firstId, startMs] = [nextId, performance.now()]
    const samples: MemorySample[] = []
    while (performance.now() - startMs < pace.headlineTurnMs) {
      await delay(SAMPLE_INTERVAL_MS)
      samples.push(...(await Promise.all(nodes.map(sampleMemory))))
    }
    const seconds = (performance.now() - startMs) / 1_000
    const rate = (nextId - firstId) / seconds
    await Promise.all(clients.map((client) => client.close()))
    const peakBytes = Math.max(...samples.map((sample) => sample.peakBytes))
    const budgetShare = Math.max(
      ...samples.flatMap(({ usedBytes, limitBytes }) =>
        ['share_partitions', 'share_reads'].map((budget) => usedBytes.get(budget)! / limitBytes.get(budget)!),
      ),
    )
    if (!(peakBytes <= LIMIT_BYTES && budgetShare <= 1))
      throw new Error(`a broker took ${peakBytes} bytes, and ${100 * budgetShare} % of a budget for queues`)
    const title = `${jobs.toLocaleString('en')} jobs of one key`
    return [
      soleRow(`${title}: rate`, { unit: '/s', samples: [rate], seconds }),
      soleRow(`${title}: peak memory of a broker`, { unit: ' MiB', samples: [peakBytes / MIB], seconds }),
      soleRow(`${title}: fullest budget for queues`, { unit: ' %', samples: [100 * budgetShare], seconds }),
    ]
  })
}
