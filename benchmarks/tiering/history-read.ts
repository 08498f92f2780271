// One consumer reads a partition that is only in the store. The baseline, in alternating rounds, downloads the same objects in
// parallel and discards their bytes. A third figure leaves out the second hop: the broker's reader alone, with its checksums.
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { basename, dirname } from 'node:path/posix'
import { finished } from 'node:stream/promises'
import { AwsV4Signer } from 'aws4fetch'
import { NODE_SETTINGS } from '../../dist/core/metadata/settings/node-settings.js'
import { parseObjectName } from '../../dist/core/object-storage/object-names.js'
import { PartitionObjects } from '../../dist/io/object-storage/log/partition-objects.js'
import { RemoteLogReader } from '../../dist/io/object-storage/log/remote-log-reader.js'
import { createNodeClock } from '../../dist/io/platform/node/node-clock.js'
import { ReadBuffers } from '../../dist/io/storage/segment/read-buffers.js'
import { TailCacheBudget } from '../../dist/io/storage/segment/tail-cache.js'
import { median } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { fill } from '../replication.js'
import { cpu } from '../storage-fixtures.js'
import { until } from '../until.js'
import { MINIO_KEYS } from './minio-server.js'
import {
  benchmarkWithMinio,
  type Client,
  listObjects,
  localLogBytes,
  openStore,
  type Route,
  type Stage,
  sumOfSizes,
  TIERING_WAIT,
  TOPIC,
} from './stage.js'

const PARALLEL_GETS = 8

export const benchmarkHistoryRead = benchmarkWithMinio({ brokers: 1 }, async (stage) => {
  const { small, print, client, cluster } = stage
  // Many times the broker's cache, so that every round reads from the store.
  const { bytes, rounds } = small ? { bytes: 8e6, rounds: 1 } : { bytes: 1e9, rounds: 3 }
  const megabytesPerSecond = async (read: () => Promise<unknown>): Promise<number> => {
    const startMs = performance.now()
    await read()
    return Math.round(bytes / 1e3 / (performance.now() - startMs))
  }
  await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 1 })
  await fill(client, { topic: TOPIC, bytes })
  const endOffset = await consume(client)
  const localMegabytesPerSecond = await megabytesPerSecond(() => consume(client))
  print(
    `tiering-read: one consumer reads ${bytes / 1e6} MB of one partition; from the local log at ${localMegabytesPerSecond} MB/s`,
  )
  await client.admin.alterConfigs({
    topic: TOPIC,
    set: { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' },
  })
  await until('the records have left the disk', () => localLogBytes(cluster, 1) === 0, TIERING_WAIT)
  const keys = (await stage.dataObjects()).map(({ key }) => key)
  const scan = await prepareScan(stage, endOffset)
  const results = []
  for (const route of stage.routes) {
    await stage.useRoute(route)
    const plainRounds: number[] = []
    const readerRounds: number[] = []
    const consumerRounds: number[] = []
    for (let round = 0; round < rounds; round++) {
      plainRounds.push(await megabytesPerSecond(() => download(stage, route, [...keys])))
      readerRounds.push(await megabytesPerSecond(() => scan(route)))
      consumerRounds.push(await megabytesPerSecond(() => consume(client)))
    }
    const [plain, consumer] = [median(plainRounds), median(consumerRounds)]
    const share = againstGoal((100 * consumer) / plain, '%', { atLeast: 70 })
    print(
      `  +${route.latencyMs} ms: ${consumer} MB/s = ${share} of ${PARALLEL_GETS} parallel GETs (${plain} MB/s)`,
    )
    const reader = median(readerRounds)
    print(`    the broker's reader alone: ${reader} MB/s = ${Math.round((100 * reader) / plain)} %`)
    results.push({
      latencyMs: route.latencyMs,
      readerRounds,
      consumerRounds,
      plainRounds,
      ratio: consumer / plain,
    })
  }
  return { bytes, objects: keys.length, localMegabytesPerSecond, results }
})

/** Resolves to the end offset. */
async function consume(client: Client): Promise<number> {
  let offset = 0
  for await (const batch of client.consumer({ topic: TOPIC, from: 'beginning' }).batches()) {
    if (batch.firstOffset !== offset) throw new Error(`offset ${offset} was skipped`)
    offset = batch.nextOffset
    if (offset === batch.highWatermark) break
  }
  return offset
}

/** Clients do not see the partition's root manifest, so this takes the newest one in the store. */
async function prepareScan(stage: Stage, endOffset: number): Promise<(route: Route) => Promise<void>> {
  const { minio } = stage
  const direct = openStore(minio, minio.access.endpoint)
  const manifests = await listObjects(direct, '.manifest').finally(() => direct.close())
  const versionOf = (key: string): number => Number(parseObjectName(basename(key))!.version)
  const root = manifests.sort((a, b) => versionOf(b.key) - versionOf(a.key))[0]!.key
  const data = await stage.dataObjects()
  const range = {
    manifest: basename(root),
    startOffset: 0,
    endOffset,
    sizeBytes: sumOfSizes(data),
    objectCount: data.length,
    lastEpoch: 0,
  }
  const cacheBytes = NODE_SETTINGS['remote.log.cache.bytes'].fallback
  return async ({ endpoint }) => {
    const store = openStore(minio, endpoint)
    const buffers = new ReadBuffers(new TailCacheBudget(NODE_SETTINGS['log.tail.cache.bytes'].fallback))
    const reader = new RemoteLogReader(cpu, createNodeClock(), cacheBytes, buffers)
    const objects = new PartitionObjects({ store, directory: `${dirname(root)}/` })
    try {
      for await (const { batches } of reader.scan(objects, range)) buffers.recycle(batches)
    } finally {
      store.close()
    }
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
