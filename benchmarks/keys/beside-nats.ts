// Conditional appends and gets, through Vltava and through NATS KV.

import { plural } from '../../dist/base/display.js'
import { createClient } from '../../dist/client/node.js'
import { stopwatch } from '../cpu-time.js'
import { startVltava } from '../kafka/systems.js'
import { installPackages } from '../peers/downloads.js'
import { Missing, type Processes } from '../peers/processes.js'
import { startNats } from '../peers/servers/nats.js'
import { comparedRows, type Row } from '../report/rows.js'
import { type Contender, takeTurns } from '../turns.js'
import { natsStore } from './nats-store.js'
import { callRate, IN_FLIGHT, inLoops, randomBelow, type Stage, type Store } from './stage.js'
import { VltavaStore } from './vltava-store.js'

/** Partitions and buckets. With 200 calls in flight, one is faster for both systems, because more calls share an fsync. */
const SHARD_COUNTS = [1, 6] as const
const KEYS_PER_LOOP = 25

interface Comparison {
  readonly scenario: string
  readonly measure: string
  readonly writes: boolean
  /** Resolves to the call that is measured. */
  readonly prepare: (store: Store) => Promise<(loop: number) => Promise<unknown>>
}

export function measureCreate(stage: Stage): Promise<readonly Row[]> {
  return compare(stage, {
    scenario: 'create',
    measure: `conditional appends to new keys, ${IN_FLIGHT} in flight`,
    writes: true,
    prepare(store) {
      let next = 0
      return Promise.resolve(() => store.put(next++, null))
    },
  })
}

export function measureReplace(stage: Stage): Promise<readonly Row[]> {
  const keysPerLoop = stage.pace.small ? 2 : KEYS_PER_LOOP
  return compare(stage, {
    scenario: 'replace',
    measure: `conditional appends with a version, ${IN_FLIGHT} in flight`,
    writes: true,
    async prepare(store) {
      const versions = new Map<number, string>()
      const put = async (index: number): Promise<void> => {
        versions.set(index, await store.put(index, versions.get(index) ?? null))
      }
      await inLoops(IN_FLIGHT, async (loop) => {
        for (let i = 0; i < keysPerLoop; i++) await put(loop * keysPerLoop + i)
      })
      return (loop) => put(loop * keysPerLoop + randomBelow(keysPerLoop))
    },
  })
}

export function measureGet(stage: Stage): Promise<readonly Row[]> {
  const count = stage.pace.small ? 10_000 : 1_000_000
  return compare(stage, {
    scenario: 'get',
    measure: `\`get\` among ${count.toLocaleString('en')} keys, ${IN_FLIGHT} in flight`,
    writes: false,
    async prepare(store) {
      await store.load(count)
      return () => store.get(randomBelow(count))
    },
  })
}

async function compare(
  stage: Stage,
  { scenario, measure, writes, prepare }: Comparison,
): Promise<readonly Row[]> {
  const [own, other] = [stage.group(), stage.group()]
  const { bootstrap, pids } = await startVltava(own)
  const client = createClient({ bootstrap })
  const shardCounts = writes && !stage.pace.small ? SHARD_COUNTS : [1]
  const peers = stage.withNats ? await startPeers(stage, other, writes, shardCounts) : []
  try {
    const topics = await Promise.all(
      shardCounts.map((count) =>
        new VltavaStore(client, plural(count, 'partition').replace(' ', '-')).create(count),
      ),
    )
    const contenders: Contender[] = []
    for (const [i, store] of [...topics, ...peers].entries()) {
      const call = await prepare(store)
      const turn: Contender['turn'] = async (turnMs) => {
        const watches = [stopwatch(i < topics.length ? pids() : other.pids), stopwatch([process.pid])]
        const rate = await callRate(turnMs / (stage.pace.small ? 3 : 1), call)
        const [servers, caller] = watches.map((watch) =>
          ((1e6 * watch().all) / rate.figure / rate.seconds!).toFixed(1),
        )
        return { ...rate, note: `processor time for a call: servers ${servers} µs, client ${caller} µs` }
      }
      contenders.push({ title: store.title, warmTurns: 3, isHeadline: i % topics.length === 0, turn })
    }
    const series = await takeTurns(stage, { scenario, unit: '/s' }, contenders)
    return shardCounts.flatMap((count, i) =>
      comparedRows(
        `${measure}, ${plural(count, 'partition')}`,
        series[i]!,
        series.slice(topics.length).slice(i, i + 1),
      ).map((row) => ({ ...row, isHeadline: i === 0 })),
    )
  } finally {
    await Promise.all([client, ...peers].map((one) => one.close()))
    own.end()
    other.end()
  }
}

/** A get writes nothing, so its servers need no fsync, with which loading a million keys would take many minutes. */
async function startPeers(
  stage: Stage,
  processes: Processes,
  writes: boolean,
  shardCounts: readonly number[],
): Promise<Awaited<ReturnType<typeof natsStore>>[]> {
  try {
    const { ports, version } = await startNats({ processes, fsync: writes, mayDownload: true })
    await installPackages(true)
    stage.versions.add(version!)
    const title = `NATS KV, ${writes ? 'fsync' : 'direct get'}`
    return await Promise.all(
      shardCounts.map((count) => natsStore(ports, `${title}, ${plural(count, 'bucket')}`, count)),
    )
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    stage.print(`keys: NATS is skipped: ${error.message}`)
    return []
  }
}
