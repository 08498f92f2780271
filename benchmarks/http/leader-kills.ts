// The longest time without a message that a live reader sees when the leader of a partition is killed.
import { setTimeout as delay } from 'node:timers/promises'
import { median, READY_MS } from '../cluster.js'
import { amountText } from '../report/rows.js'
import { until } from '../until.js'
import { EventReader, requireAllDelivered, whenLive } from './event-reader.js'
import { PacedWriter } from './paced-writer.js'
import {
  createStreams,
  PARTITIONS,
  READY_WAIT,
  type Stage,
  startGateway,
  type Table,
  TOPIC,
  tableOf,
} from './stage.js'

const STREAMS = 50
/** Of each stream. A pause includes up to one of these. */
const INTERVAL_MS = 50
const KILLS = 3

export async function measureLeaderKills(stage: Stage): Promise<Table> {
  const { cluster, client, small, print } = stage
  const gateway = await startGateway(stage)
  const { port } = gateway
  const paths = await createStreams(gateway, 'kills', STREAMS)
  let longestMs = 0
  /** When the latest message that each reader has was due. */
  const latestDueMs = paths.map(() => 0)
  const readers = paths.map((path, index) => {
    let lastMs: number | null = null
    return new EventReader(port, path, ({ dueMs }) => {
      const nowMs = performance.now()
      longestMs = Math.max(longestMs, nowMs - (lastMs ?? nowMs))
      lastMs = nowMs
      latestDueMs[index] = dueMs
    })
  })
  try {
    await whenLive(readers)
    const writer = new PacedWriter({ port, paths, perSecond: (STREAMS * 1_000) / INTERVAL_MS })
    const whenCaughtUp = async (): Promise<void> => {
      await delay(small ? 100 : 1_000)
      const nowMs = performance.now()
      await Promise.race([
        until('new messages', () => Math.min(...latestDueMs) > nowMs, READY_WAIT),
        writer.done,
      ])
    }
    const pausesMs: number[] = []
    let controllerKills = 0
    for (let round = 0; round < (small ? 1 : KILLS); round++) {
      for (const { id } of cluster.nodes) cluster.start(id)
      await cluster.whenReady(READY_MS)
      await until(
        'full ISRs',
        async () => (await client.admin.describeTopic(TOPIC)).partitions.every(({ isr }) => isr.length === 3),
        READY_WAIT,
      )
      await whenCaughtUp()
      const { controllerId } = await client.admin.describeCluster()
      const leaders = (await client.admin.describeTopic(TOPIC)).partitions.map(({ leader }) => leader!)
      // Every other kill also takes the active controller, if that leads a partition.
      const victim =
        leaders.find((id) => (id === controllerId) === (round % 2 === 1)) ?? leaders[round % PARTITIONS]!
      if (victim === controllerId) controllerKills++
      longestMs = 0
      cluster.signal(victim, 'SIGKILL')
      await whenCaughtUp()
      pausesMs.push(longestMs)
      print(`http, kill -9 of a leader: the longest pause is ${amountText(longestMs, ' ms')}`)
      await cluster.whenStopped(victim, READY_MS)
    }
    await writer.stop()
    await requireAllDelivered(readers, writer.counts)
    const cells = {
      'kills, and those of the active controller': `${pausesMs.length}, ${controllerKills}`,
      'longest pause of any reader: median of the kills': amountText(median(pausesMs), ' ms'),
      'longest pause of any reader: worst kill': amountText(Math.max(...pausesMs), ' ms'),
      'requests that had to be retried': String(
        readers.reduce((sum, { refusals }) => sum + refusals, writer.retries),
      ),
    }
    return tableOf('`kill -9` of a leader', new Map([[`${STREAMS} streams`, cells]]))
  } finally {
    for (const reader of readers) reader.close()
    gateway.stop()
  }
}
