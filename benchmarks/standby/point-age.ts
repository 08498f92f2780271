// The age of the standby's point while 10,000 records a second are written, all in transactions.
import { formatCount } from '../../dist/base/display.js'
import type { Benchmark } from '../benchmark.js'
import { median } from '../cluster.js'
import { paced } from './paced.js'
import { Regions, roundedSeconds } from './regions.js'

const TOPICS = ['debits', 'credits']
const PARTITIONS = 6
const RECORDS_PER_TRANSACTION = 500
const SAMPLES_PER_SECOND = 10
const VALUE = new Uint8Array(100).fill(120)

export const benchmarkStandbyPoint: Benchmark = ({ small, print }) =>
  Regions.run(small, async (regions) => {
    const { client } = regions
    const [perSecond, durationMs] = small ? [2, 1_000] : [20, 90_000]
    for (const name of TOPICS)
      await client.admin.createTopic({ name, partitions: PARTITIONS, replicationFactor: 3 })
    let records = 0
    const transact = async (): Promise<void> => {
      await client.transaction(async (tx) => {
        const sends = Array.from({ length: RECORDS_PER_TRANSACTION }, (_, i) =>
          tx.send({ topic: TOPICS[i % 2]!, partition: (i >> 1) % PARTITIONS, value: VALUE }),
        )
        await Promise.all(sends)
      })
      records += RECORDS_PER_TRANSACTION
    }
    await transact()
    await regions.addStandby()
    records = 0
    const ages: number[] = []
    const startMs = performance.now()
    await Promise.all([
      paced({ perSecond, durationMs }, transact),
      paced({ perSecond: SAMPLES_PER_SECOND, durationMs }, async () => {
        ages.push(await regions.pointAgeMs())
      }),
    ])
    const result = {
      recordsPerSecond: Math.round((1_000 * records) / (performance.now() - startMs)),
      medianAgeSeconds: roundedSeconds(median(ages)),
      maxAgeSeconds: roundedSeconds(Math.max(...ages)),
    }
    print(
      `standby-point: ${formatCount(result.recordsPerSecond)} records/s in ${perSecond} transactions/s for ${durationMs / 1_000} s; ` +
        `the point is ${result.medianAgeSeconds} s old at the median, and ${result.maxAgeSeconds} s at most`,
    )
    return result
  })
