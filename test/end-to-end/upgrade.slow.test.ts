import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import type { Client } from '../../src/client/client.ts'
import { createClient } from '../../src/client/node.ts'
import { decodeMetadataBatch } from '../../src/server/metadata-batch.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { NumberedStream, readNumbers, STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

/** 0.1.0 */
const FIRST_RELEASE = '7139baf56b37392e6dbdce8d55ffe8bb0469fddd'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const TOPIC = 'orders'
const NEW_TOPIC = 'refunds'
const RECORDS_PER_STEP = 500

/** A disk counts as full from here on. */
const FULL_DISK = { 'log.disk.usage.max.percent': '1', 'log.disk.reserve.bytes': String(2 ** 40) }

const isThere = hasCommit(FIRST_RELEASE)
const WITHOUT = `; not run: commit ${FIRST_RELEASE} is not in this clone, fetch its whole history`

describe.skipIf(!isThere)(`0.1.0 and this release in one cluster${isThere ? '' : WITHOUT}`, () => {
  let old: string
  let cluster: MixedCluster
  let client: Client
  let oldClient: Client
  /** The load of the client of 0.1.0, and that of an idempotent producer of this release. */
  let stream: NumberedStream
  let newStream: NumberedStream

  beforeAll(async () => {
    old = await buildRelease(FIRST_RELEASE)
  }, 300_000)

  afterEach(async () => {
    await client.close()
    await oldClient.close()
    await cluster.destroy()
  })

  /** Three nodes of 0.1.0 under load. */
  async function start(name: string): Promise<void> {
    cluster = await MixedCluster.create(name, 3)
    const { bootstrap } = cluster
    const module = (await import(pathToFileURL(join(old, 'dist', 'client', 'node.js')).href)) as {
      readonly createClient: typeof createClient
    }
    const log = new RecordingLog()
    client = createClient({ bootstrap, log })
    oldClient = module.createClient({ bootstrap })
    for (const id of cluster.ids) cluster.start(id, old)
    for (const id of cluster.ids) await cluster.whenReady(id)
    await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3 })
    stream = new NumberedStream(oldClient.producer({ acks: 'all' }), TOPIC)
    await stream.progress(RECORDS_PER_STEP)
    await client.admin.createTopic({ name: NEW_TOPIC, partitions: 1, replicationFactor: 3 })
    newStream = new NumberedStream(client.producer(), NEW_TOPIC)
    await newStream.progress(RECORDS_PER_STEP)
    expect(log.named('idempotence-unavailable')).toHaveLength(1)
  }

  /** Stops a node and starts it with another release; the cluster goes on, and takes changes, before, between and after. */
  async function change(id: number, release: string, settings: readonly string[] = []): Promise<void> {
    expect(await cluster.stop(id)).toBe('code 0')
    const name = `made-without-${id}-${stream.acknowledged.length}`
    await client.admin.createTopic({ name, partitions: 3, replicationFactor: 2 })
    await stream.progress(RECORDS_PER_STEP)
    cluster.start(id, release, settings)
    await cluster.whenReady(id)
    await until(
      `node ${id} in sync`,
      async () => {
        const { partitions } = await client.admin.describeTopic(TOPIC)
        return partitions[0]!.isr.length === 3 ? true : null
      },
      STEP_WAIT,
    )
    expect(await client.admin.cluster.health({ waitMs: 60_000 })).toMatchObject({ status: 'healthy' })
    // Leaderships go to the nodes of both releases.
    for (const topic of [TOPIC, NEW_TOPIC, name]) await oldClient.admin.electLeaders({ topic })
    await stream.progress(RECORDS_PER_STEP)
  }

  async function nothingIsHeldBack(): Promise<true | null> {
    return (await client.admin.quorum.describe()).heldBackBy?.length === 0 ? true : null
  }

  /** Both releases tell why the partition is as it is. */
  async function explain(): Promise<void> {
    for (const release of [old, PRESENT]) {
      const told = await cluster.command(release, ['explain', `${TOPIC}/0`])
      expect(told).toContain('orders/0 was created with replicas')
    }
  }

  async function finish(): Promise<void> {
    await stream.stop()
    await newStream.stop()
    expect([stream.failures, newStream.failures]).toEqual([[], []])
    for (const reader of [oldClient, client]) {
      const read = new Set(await readNumbers(reader, TOPIC))
      expect(stream.acknowledged.filter((number) => !read.has(number))).toEqual([])
      expect([...new Set(await readNumbers(reader, NEW_TOPIC))]).toEqual(newStream.acknowledged)
    }
    expect(cluster.endings).toEqual([])
  }

  it('upgraded node by node without a journal, the active controller last, and back -> nothing is lost, no node ends', async () => {
    await start('upgrade')
    const { leaderId } = await client.admin.quorum.describe()
    const order = [...cluster.ids.filter((id) => id !== leaderId), leaderId]
    for (const id of order) await change(id, PRESENT, ['log.journal.bytes=0'])
    await explain()
    await until('no node holds back what is new', nothingIsHeldBack, STEP_WAIT)
    expect((await client.admin.quorum.describe()).metadataVersion).toBe(0)
    for (const id of order) await change(id, old)
    await finish()
  }, 300_000)

  /** A stop has made another one active, and on a busy machine there are elections at any time. */
  async function makeActive(nodeId: number): Promise<void> {
    const { leaderId } = await client.admin.quorum.describe()
    if (leaderId !== nodeId) await client.admin.quorum.transferController({ nodeId }).catch(() => {})
  }

  /** The causes of the leaderships that a broker gave up since its disk takes no records; tells it so, and waits for them. */
  async function causesOfHandOvers(leaderId: number): Promise<readonly string[]> {
    const topic = `spread-${stream.acknowledged.length}`
    await client.admin.createTopic({ name: topic, partitions: 3, replicationFactor: 3 })
    const { endOffset } = await client.admin.readMetadataLog()
    await client.admin.brokers.alterConfigs({ broker: leaderId, set: FULL_DISK })
    const causes = await until(
      `broker ${leaderId} hands over`,
      async () => {
        await makeActive(leaderId)
        const { entries } = await client.admin.readMetadataLog({ fromOffset: endOffset })
        const records = entries.flatMap((entry) => (entry === null ? [] : decodeMetadataBatch(entry)))
        const found = records.flatMap((record) =>
          record.type === 'partition-changed' &&
          record.cause.detail.includes(`the disk of broker ${leaderId} takes no records`)
            ? [record.cause.kind]
            : [],
        )
        return found.length === 0 ? null : found
      },
      STEP_WAIT,
    )
    await client.admin.brokers.alterConfigs({ broker: leaderId, delete: Object.keys(FULL_DISK) })
    return causes
  }

  it('the active controller first -> what is new waits for the last node; then 0.1.0 is refused with words', async () => {
    await start('upgrade-first')
    const { leaderId: first } = await client.admin.quorum.describe()
    const others = cluster.ids.filter((id) => id !== first)
    await change(first, PRESENT)
    expect(new Set(await causesOfHandOvers(first))).toEqual(new Set(['controlled-shutdown']))
    for (const id of others) await change(id, PRESENT)
    await until('no node holds back what is new', nothingIsHeldBack, STEP_WAIT)
    expect(new Set(await causesOfHandOvers(first))).toEqual(new Set(['leader-handed-over']))
    expect((await client.admin.quorum.describe()).metadataVersion).toBeGreaterThan(0)
    await explain()

    expect(await cluster.stop(first)).toBe('code 0')
    cluster.start(first, old)
    expect(await cluster.whenRefused(first)).toMatch(/format version [23]; this release reads up to 1/)
    cluster.start(first, PRESENT)
    await cluster.whenReady(first)
    await finish()
  }, 300_000)
})
