// One consumer reads a partition that is only in the store. The baseline, in alternating rounds, downloads the same objects in
// parallel and discards their bytes.
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { finished } from 'node:stream/promises'
import { AwsV4Signer } from 'aws4fetch'
import { median } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { fill } from '../replication.js'
import { MINIO_KEYS } from './minio-server.js'
import {
  benchmarkWithMinio,
  type Client,
  localLogBytes,
  type Route,
  type Stage,
  TOPIC,
  until,
} from './stage.js'

const PARALLEL_GETS = 8

export const benchmarkHistoryRead = benchmarkWithMinio({ brokers: 1 }, async (stage) => {
  const { small, print, client, cluster } = stage
  // Many times the broker's cache, so that every round reads from the store.
  const { bytes, rounds } = small ? { bytes: 8e6, rounds: 1 } : { bytes: 2e9, rounds: 3 }
  const megabytesPerSecond = async (read: () => Promise<unknown>): Promise<number> => {
    const startMs = performance.now()
    await read()
    return Math.round(bytes / 1e3 / (performance.now() - startMs))
  }
  await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 1 })
  await fill(client, { topic: TOPIC, bytes })
  await consume(client)
  const localMegabytesPerSecond = await megabytesPerSecond(() => consume(client))
  print(
    `tiering-read: one consumer reads ${bytes / 1e6} MB of one partition; from the local log at ${localMegabytesPerSecond} MB/s`,
  )
  await client.admin.alterConfigs({
    topic: TOPIC,
    set: { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' },
  })
  await until('the records have left the disk', () => localLogBytes(cluster, 1) === 0)
  const keys = (await stage.dataObjects()).map(({ key }) => key)
  const results = []
  for (const route of stage.routes) {
    await stage.useRoute(route)
    const plainRounds: number[] = []
    const consumerRounds: number[] = []
    for (let round = 0; round < rounds; round++) {
      plainRounds.push(await megabytesPerSecond(() => download(stage, route, [...keys])))
      consumerRounds.push(await megabytesPerSecond(() => consume(client)))
    }
    const [plain, consumer] = [median(plainRounds), median(consumerRounds)]
    const share = againstGoal((100 * consumer) / plain, '%', { atLeast: 70 })
    print(
      `  +${route.latencyMs} ms: ${consumer} MB/s = ${share} of ${PARALLEL_GETS} parallel GETs (${plain} MB/s)`,
    )
    results.push({ latencyMs: route.latencyMs, consumerRounds, plainRounds, ratio: consumer / plain })
  }
  return { bytes, objects: keys.length, localMegabytesPerSecond, results }
})

async function consume(client: Client): Promise<void> {
  let offset = 0
  for await (const batch of client.consumer({ topic: TOPIC, from: 'beginning' }).batches()) {
    if (batch.firstOffset !== offset) throw new Error(`offset ${offset} was skipped`)
    offset = batch.nextOffset
    if (offset === batch.highWatermark) break
  }
}

function download({ minio }: Stage, { endpoint }: Route, keys: string[]): Promise<unknown> {
  const downloadInTurn = async (): Promise<void> => {
    for (let key = keys.shift(); key !== undefined; key = keys.shift()) {
      const url = `${endpoint}/${new URL(minio.url).host}/${key}`
      const { headers } = await new AwsV4Signer({
        ...MINIO_KEYS,
        url,
        service: 's3',
        region: minio.access.region,
      }).sign()
      const request = get(url, { headers: Object.fromEntries(headers) })
      const [response] = (await once(request, 'response')) as [IncomingMessage]
      await finished(response.resume())
      if (response.statusCode !== 200) throw new Error(`GET ${key}: status ${response.statusCode}`)
    }
  }
  return Promise.all(Array.from({ length: PARALLEL_GETS }, downloadInTurn))
}
