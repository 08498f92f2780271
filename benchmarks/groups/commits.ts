// How many commits one coordinator stores when each member commits after every record.
import { setTimeout as delay } from 'node:timers/promises'
import type { Benchmark } from '../benchmark.js'
import { processCpuSeconds } from '../cpu-time.js'
import { until } from '../until.js'
import { againstGoal, fill, GROUP, GROUP_WAIT, type Stage, TOPIC, withStage } from './common.js'

/** Enough records for five times the goal. */
const RECORDS_PER_MS = 1

interface Plan {
  readonly members: number
  readonly connections: number
  /** The warm-up takes as long. */
  readonly durationMs: number
}

type Rate = Readonly<Record<'perSecond' | 'membersMicroseconds' | 'coordinatorMicroseconds', number>>

async function measure(
  { cluster, client, connect }: Stage,
  { members, connections, durationMs }: Plan,
): Promise<Rate> {
  const group = `${GROUP}-${connections}`
  const clients = Array.from({ length: connections }, connect)
  const stop = new AbortController()
  const consumers = Array.from({ length: members }, (_, i) =>
    clients[i % connections]!.consumer({ group, topics: [TOPIC], from: 'beginning', autoCommit: false }),
  )
  await Promise.all(consumers.map((consumer) => consumer.ready()))
  await until(
    'a partition for each member',
    () => consumers.every((one) => one.assignment().length === 1),
    GROUP_WAIT,
  )
  const { pid } = cluster.node((await client.admin.groups.describe(group)).coordinator).process!
  let commits = 0
  const loops = consumers.map(async (consumer) => {
    for await (const _record of consumer) {
      await consumer.commit()
      commits++
      if (stop.signal.aborted) break
    }
  })
  const sample = async () => {
    await Promise.race([delay(durationMs), ...loops])
    return {
      commits,
      atMs: performance.now(),
      members: processCpuSeconds(process.pid),
      coordinator: processCpuSeconds(pid),
    }
  }
  const before = await sample()
  const after = await sample()
  stop.abort()
  await Promise.all([...clients.map((one) => one.close()), ...loops])
  const stored = (await client.admin.groups.describe(group)).partitions.reduce(
    (sum, one) => sum + (one.position ?? 0),
    0,
  )
  if (stored !== commits)
    throw new Error(`${commits} commits of one record each moved the positions by ${stored}`)
  const counted = after.commits - before.commits
  return {
    perSecond: Math.round((counted * 1_000) / (after.atMs - before.atMs)),
    membersMicroseconds: Math.round(((after.members - before.members) * 1e6) / counted),
    coordinatorMicroseconds: Math.round(((after.coordinator - before.coordinator) * 1e6) / counted),
  }
}

export const benchmarkCommits: Benchmark = ({ small, print }) => {
  const { brokers, members, durationMs } = small
    ? { brokers: 1, members: 4, durationMs: 100 }
    : { brokers: 3, members: 100, durationMs: 4_000 }
  return withStage({ brokers, partitions: members }, async (stage) => {
    print(
      `groups-commits: ${members} members in one process await commit() after each record; replication factor ${brokers}, with fsync; ${durationMs} ms after a warm-up`,
    )
    await fill(stage.client, { partitions: members, records: 2 * durationMs * RECORDS_PER_MS, valueBytes: 1 })
    const result: Record<string, Rate> = {}
    for (const [name, connections] of [
      ['own', members],
      ['shared', 1],
    ] as const) {
      const rate = await measure(stage, { members, connections, durationMs })
      print(
        `  ${name} connections: ${againstGoal(rate.perSecond, 'commits/s', { atLeast: 20_000 })}; processor time for each: coordinator ${rate.coordinatorMicroseconds} µs, members ${rate.membersMicroseconds} µs`,
      )
      result[name] = rate
    }
    return result
  })
}
