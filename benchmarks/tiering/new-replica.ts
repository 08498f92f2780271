// The time from a reassignment until the new replica is in sync: first without tiering, then for the same partition with it.
import { median } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { fill } from '../replication.js'
import { until } from '../until.js'
import {
  benchmarkWithMinio,
  localLogBytes,
  MIB,
  type Stage,
  sumOfSizes,
  TIERING_WAIT,
  TOPIC,
} from './stage.js'

const FULL = { bytes: 10e9, segmentBytes: 128 * MIB, rounds: 3 }
const SMALL = { bytes: 8e6, segmentBytes: MIB, rounds: 1 }
const LOCAL_SEGMENTS = 2
const POLL_MS = 10

export const benchmarkNewReplica = benchmarkWithMinio({ brokers: 3 }, async (stage) => {
  const { print, client, cluster } = stage
  const { bytes, segmentBytes, rounds } = stage.small ? SMALL : FULL
  const configs = {
    'segment.bytes': String(segmentBytes),
    'min.insync.replicas': '1',
    'file.delete.delay.ms': '0',
  }
  await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 1, configs })
  await fill(client, { topic: TOPIC, bytes })
  const leader = (await client.admin.describeTopic(TOPIC)).partitions[0]!.leader!
  const untieredSeconds = await addReplica(stage, leader)
  print(
    `tiering-replica: a second replica for ${bytes / 1e6} MB takes ${untieredSeconds.toFixed(1)} s without tiering`,
  )

  const set = {
    'remote.storage.enable': 'true',
    'local.retention.bytes': String(LOCAL_SEGMENTS * segmentBytes),
  }
  await client.admin.alterConfigs({ topic: TOPIC, set })
  await until(
    'the history has left the disk',
    () => localLogBytes(cluster, leader) < (LOCAL_SEGMENTS + 1) * segmentBytes,
    TIERING_WAIT,
  )
  await until(
    'everything is uploaded',
    async () => sumOfSizes(await stage.dataObjects()) >= bytes,
    TIERING_WAIT,
  )
  const localBytes = localLogBytes(cluster, leader)
  const results = []
  for (const route of stage.routes) {
    await stage.useRoute(route)
    const times: number[] = []
    while (times.length < rounds) times.push(await addReplica(stage, leader))
    const seconds = median(times)
    const speedup = againstGoal(untieredSeconds / seconds, 'times as fast', { atLeast: 10 })
    print(
      `  +${route.latencyMs} ms: ${seconds.toFixed(2)} s with ${Math.round(localBytes / 1e6)} MB on the leader's disk; ${speedup}`,
    )
    results.push({ latencyMs: route.latencyMs, seconds, ratio: untieredSeconds / seconds })
  }
  return { bytes, localBytes, untieredSeconds, results }
})

/** Resolves to the seconds that it took, after removing the replica again. */
async function addReplica({ client: { admin }, cluster }: Stage, leader: number): Promise<number> {
  const follower = cluster.nodes.find(({ id }) => id !== leader)!.id
  const reassign = async (replicas: readonly number[]): Promise<void> => {
    const [started] = await admin.reassignPartitions([{ topic: TOPIC, partition: 0, replicas }])
    if (started!.error !== null) throw started!.error
    const isDone = async (): Promise<boolean> =>
      (await admin.listTopics()).find(({ name }) => name === TOPIC)?.partitions[0]?.isr.length ===
      replicas.length
    await until('the reassignment has ended', isDone, { ...TIERING_WAIT, pollMs: POLL_MS })
  }
  const startMs = performance.now()
  await reassign([leader, follower])
  const seconds = (performance.now() - startMs) / 1_000
  await reassign([leader])
  await until('the replica is deleted', () => localLogBytes(cluster, follower) === 0, TIERING_WAIT)
  return seconds
}
