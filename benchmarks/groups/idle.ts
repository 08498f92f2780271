// The processor time of a broker that coordinates many groups while no record comes.
import { formatCount } from '../../dist/base/display.js'
import type { GroupConsumer } from '../../dist/client/node.js'
import type { Benchmark } from '../benchmark.js'
import { corePercent } from '../cpu-time.js'
import { until } from '../until.js'
import { againstGoal, GROUP, GROUP_WAIT, type Stage, TOPIC, withStage } from './common.js'

const MEMBERS = 10
/** Below the 64 fetch sessions that a connection may have. */
const GROUPS_PER_CONNECTION = 5

async function joinPaused({ connect }: Stage, groups: number): Promise<readonly GroupConsumer[]> {
  const consumers: GroupConsumer[] = []
  for (let first = 0; first < groups; first += GROUPS_PER_CONNECTION) {
    const shared = connect()
    const added = Array.from({ length: GROUPS_PER_CONNECTION * MEMBERS }, (_, i) =>
      shared.consumer({ topics: [TOPIC], group: `${GROUP}-${first + (i % GROUPS_PER_CONNECTION)}` }),
    )
    for (const consumer of added) consumer.pause()
    await Promise.all(added.map((consumer) => consumer.ready()))
    consumers.push(...added)
  }
  await until(
    'a partition for each member',
    () => consumers.every((one) => one.assignment().length === 1),
    GROUP_WAIT,
  )
  return consumers
}

export const benchmarkIdle: Benchmark = ({ small, print }) =>
  withStage({ brokers: 1, partitions: MEMBERS }, async (stage) => {
    const { groups, durationMs } = small
      ? { groups: 5, durationMs: 50 }
      : { groups: 1_000, durationMs: 30_000 }
    print(
      `groups-idle: one broker, ${formatCount(groups)} groups of ${MEMBERS} members with an empty partition each, ${GROUPS_PER_CONNECTION} groups on a connection; the broker's processor time over ${durationMs} ms`,
    )
    const { process: broker, port } = stage.cluster.node(1)
    const rows: { readonly members: string; readonly percent: number; readonly wholeGroups: number }[] = []
    const measure = async (members: string): Promise<void> => {
      const before = performance.eventLoopUtilization()
      const percent = await corePercent(broker!.pid, durationMs)
      const isSaturated = performance.eventLoopUtilization(before).utilization > 0.8
      const wholeGroups = (await stage.client.admin.groups.list()).filter(
        (one) => one.members === MEMBERS,
      ).length
      print(
        `  ${members}: ${againstGoal(percent, '% of a core', { atMost: 15 })}; ${formatCount(wholeGroups)} groups are whole`,
      )
      if (isSaturated) print('    the process of the members did not keep up, so the true figure is higher')
      rows.push({ members, percent, wholeGroups })
    }
    const consumers = await joinPaused(stage, groups)
    for (const consumer of consumers) consumer.resume()
    const loops = Promise.all(consumers.map((consumer) => consumer.run(() => {})))
    await Promise.race([loops, measure('with heartbeats and fetches')])
    await Promise.all([loops, ...consumers.map((consumer) => consumer.close())])
    const startMs = performance.now()
    const { length: scrapeBytes } = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    const scrapeMs = Math.round(performance.now() - startMs)
    print(`  the first GET /metrics: ${scrapeMs} ms for ${formatCount(scrapeBytes)} bytes`)
    return { groups, rows, scrapeMs, scrapeBytes }
  })
