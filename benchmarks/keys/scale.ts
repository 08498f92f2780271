// KEY-11: the key index on brokers of 256 MiB, with many keys, one long history, and many partitions.
import { readdirSync } from 'node:fs'
import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { LIMIT_BYTES, MIB, sampleMemory, withLimitedCluster } from '../memory/container.js'
import { type Row, soleRow } from '../report/rows.js'
import { takeTurns } from '../turns.js'
import { callRate, IN_FLIGHT, inLoops, keyAt, randomBelow, type Stage } from './stage.js'
import { VltavaStore } from './vltava-store.js'

/** The index does not depend on the values, and short ones keep the load within minutes. */
const SHORT_VALUE = Buffer.alloc(16, 'v')
const FILE_SAMPLE_INTERVAL_MS = 250

interface Scene {
  readonly stage: Stage
  readonly cluster: LocalCluster
  readonly client: Client
  readonly store: VltavaStore
  /** The peaks since the start. Throws if a broker has exceeded its memory limit. */
  readonly usageRows: (size: string) => Promise<readonly Row[]>
}

const countText = (count: number): string => count.toLocaleString('en')

export function measureManyKeys(stage: Stage): Promise<readonly Row[]> {
  return withScene(stage, 1, async (scene) => {
    const rows: Row[] = []
    let loaded = 0
    for (const count of stage.pace.small ? [20_000] : [2_000_000, 20_000_000]) {
      await scene.store.load(count - loaded, (index) => keyAt(loaded + index))
      loaded = count
      const size = `${countText(count)} keys`
      rows.push(...(await getRows(scene, size, count)), ...(await scene.usageRows(size)))
    }
    return [...rows, await failoverRow(scene, loaded)]
  })
}

export function measureOneKey(stage: Stage): Promise<readonly Row[]> {
  return withScene(stage, 1, async (scene) => {
    const count = stage.pace.small ? 20_000 : 5_000_000
    const size = `one key with ${countText(count)} records`
    await scene.store.load(count, () => keyAt(0))
    const rows = await getRows(scene, size, 1)
    const latest = await scene.store.topic.get(keyAt(0))
    if (latest?.offset !== count - 1)
      throw new Error(`get returned offset ${latest?.offset}, not ${count - 1}`)
    await scene.store.put(0, latest.version)
    return [...rows, ...(await scene.usageRows(size))]
  })
}

export function measureManyPartitions(stage: Stage): Promise<readonly Row[]> {
  const [partitions, count] = stage.pace.small ? [20, 20_000] : [1_000, 2_000_000]
  return withScene(stage, partitions, async (scene) => {
    const size = `${countText(count)} keys in ${countText(partitions)} partitions`
    await scene.store.load(count)
    return [...(await getRows(scene, size, count)), ...(await scene.usageRows(size))]
  })
}

async function getRows(
  { stage, store, cluster, client }: Scene,
  size: string,
  keysCount: number,
): Promise<readonly Row[]> {
  const get = (): Promise<void> => store.get(randomBelow(keysCount))
  const { partitions } = await client.admin.describeTopic(store.topic.name)
  const leaders = cluster.nodes.filter(({ id }) => partitions.some(({ leader }) => leader === id))
  const first = await callRate(stage.pace.turnMs / (stage.pace.small ? 5 : 1), get)
  const variants = [IN_FLIGHT, 1]
  const series = await takeTurns(
    stage,
    { scenario: size, unit: '/s' },
    variants.map((loops) => ({
      title: `\`get\`, ${loops} in flight`,
      warmTurns: 2,
      async turn(turnMs) {
        for (const { dataDir } of leaders) await readIntoPageCache(join(dataDir, 'topics'))
        return await callRate(turnMs / (stage.pace.small ? 5 : 1), get, loops)
      },
    })),
  )
  return [
    soleRow(`${size}: \`get\` right after the load, ${IN_FLIGHT} in flight`, {
      unit: '/s',
      samples: [first.figure],
    }),
    ...variants.map((loops, i) =>
      loops > 1
        ? soleRow(`${size}: \`get\`, ${loops} in flight`, series[i]!)
        : soleRow(`${size}: a lone \`get\`, mean`, {
            ...series[i]!,
            unit: ' ms',
            samples: series[i]!.samples.map((rate) => 1_000 / rate),
          }),
    ),
  ]
}

/** A machine may evict idle pages during a long load, and only the larger size would then measure the disk. */
async function readIntoPageCache(directory: string): Promise<void> {
  const buffer = Buffer.allocUnsafe(MIB)
  for (const name of await readdir(directory, { recursive: true })) {
    // A merge may have removed the file.
    const file = /\.(log|keyindex)$/.test(name) ? await open(join(directory, name)).catch(() => null) : null
    if (file === null) continue
    for (let bytesRead = MIB; bytesRead === MIB; ) ({ bytesRead } = await file.read(buffer))
    await file.close()
  }
}

/** Kills the leader under load, and waits for the first append that was called afterwards. */
async function failoverRow({ cluster, client, store }: Scene, count: number): Promise<Row> {
  const { leader } = (await client.admin.describeTopic(store.topic.name)).partitions[0]!
  const { version } = (await store.topic.get(keyAt(0)))!
  let next = count
  await callRate(500, () => store.put(next++, null))
  let resumedMs = Number.NaN
  await Promise.all([
    inLoops(IN_FLIGHT, async () => {
      while (Number.isNaN(resumedMs)) await store.put(next++, null)
    }),
    store.put(next++, null).then(async () => {
      const killedAtMs = performance.now()
      cluster.signal(leader!, 'SIGKILL')
      await store.put(0, version)
      resumedMs = performance.now() - killedAtMs
    }),
  ])
  return soleRow(`${countText(count)} keys: conditional appends resume after \`kill -9\` of the leader`, {
    unit: ' ms',
    samples: [resumedMs],
  })
}

function withScene(
  stage: Stage,
  partitions: number,
  task: (scene: Scene) => Promise<readonly Row[]>,
): Promise<readonly Row[]> {
  return withLimitedCluster(3, async (cluster) => {
    const client = createClient({ bootstrap: cluster.bootstrap, log: null })
    let peakFiles = 0
    const sampleFiles = (): void => {
      peakFiles = Math.max(peakFiles, ...cluster.nodes.map((node) => openFilesOf(node.process?.pid)))
    }
    const sampler = setInterval(sampleFiles, FILE_SAMPLE_INTERVAL_MS)
    const usageRows: Scene['usageRows'] = async (size) => {
      sampleFiles()
      const samples = await Promise.all(cluster.nodes.map(sampleMemory))
      const peakMib = Math.max(...samples.map(({ peakBytes }) => peakBytes)) / MIB
      stage.print(`${size}: at most ${Math.round(peakMib)} MiB and ${peakFiles} file descriptors in a broker`)
      if (peakMib > LIMIT_BYTES / MIB)
        throw new Error(`${size}: a broker has exceeded ${LIMIT_BYTES / MIB} MiB`)
      const files = soleRow(`${size}: peak of a broker's file descriptors`, {
        unit: '',
        samples: [peakFiles],
      })
      return [
        soleRow(`${size}: peak of a broker's memory`, { unit: ' MiB', samples: [peakMib] }),
        ...(peakFiles > 0 ? [files] : []),
      ]
    }
    try {
      const store = await new VltavaStore(client, 'keys', SHORT_VALUE).create(partitions)
      return await task({ stage, cluster, client, store, usageRows })
    } finally {
      clearInterval(sampler)
      await client.close({ timeoutMs: 0 })
    }
  })
}

/** 0 for a killed process, and except on Linux. */
function openFilesOf(pid: number | undefined): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length
  } catch {
    return 0
  }
}
