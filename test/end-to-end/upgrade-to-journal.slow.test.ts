// A rolling upgrade from 0.2.0, the last release without a journal, on real processes and under load.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import type { Client } from '../../src/client/client.ts'
import { createClient } from '../../src/client/node.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { NumberedStream, readNumbers, STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

/** 0.2.0 */
const RELEASE = 'b656656d15db2040d8cd4350978171e87ac2f471'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const TOPIC = 'orders'
const RECORDS_PER_STEP = 500

const isThere = hasCommit(RELEASE)
const WITHOUT = `; not run: commit ${RELEASE} is not in this clone, fetch its whole history`

describe.skipIf(!isThere)(`an upgrade from 0.2.0${isThere ? '' : WITHOUT}`, () => {
  let old: string
  let cluster: MixedCluster
  let client: Client
  let stream: NumberedStream

  beforeAll(async () => {
    old = await buildRelease(RELEASE)
  }, 300_000)

  afterEach(async () => {
    await client.close()
    await cluster.destroy()
  })

  async function change(id: number, release: string, settings: readonly string[] = []): Promise<void> {
    expect(await cluster.stop(id)).toBe('code 0')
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
    await stream.progress(RECORDS_PER_STEP)
  }

  const hasJournal = (id: number): boolean => existsSync(join(cluster.directory, `node-${id}`, 'journal'))
  const hasLogged = (id: number, event: string): boolean =>
    cluster.logOf(id).some((line) => line.includes(event))

  it('the journal and topic defaults wait for the last node, and until then a node can go back; afterwards 0.2.0 refuses its entries', async () => {
    cluster = await MixedCluster.create('upgrade-to-journal', 3)
    client = createClient({ bootstrap: cluster.bootstrap, log: null })
    for (const id of cluster.ids) cluster.start(id, old)
    for (const id of cluster.ids) await cluster.whenReady(id)
    await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3 })
    stream = new NumberedStream(client.producer(), TOPIC)
    await stream.progress(RECORDS_PER_STEP)

    const forever = ['log.retention.ms=-1']
    const retention = async (): Promise<string | undefined> =>
      (await client.admin.describeConfigs(TOPIC)).find(({ name }) => name === 'retention.ms')?.value
    for (const id of [1, 2]) await change(id, PRESENT, forever)
    const set = { 'log.retention.bytes': '1GiB' }
    await expect(client.admin.brokers.alterConfigs({ broker: null, set })).rejects.toThrow(
      /A topic default needs a newer release|Unknown setting/,
    )
    expect(await retention()).toBe('604800000')
    await change(1, old)
    await change(1, PRESENT, forever)
    expect(cluster.ids.filter(hasJournal)).toEqual([])

    await change(3, PRESENT, forever)
    await until('the static default', async () => (await retention()) === '-1' || null, STEP_WAIT)
    await until(
      'all journals',
      async () => cluster.ids.every((id) => hasLogged(id, 'journal-ready')) || null,
      STEP_WAIT,
    )
    await stream.progress(RECORDS_PER_STEP)
    await stream.stop()

    for (const id of cluster.ids) await cluster.stop(id, 'SIGKILL')
    cluster.start(1, old)
    expect(await cluster.whenRefused(1)).toMatch(/format version 3; this release reads up to 2/)
    for (const id of cluster.ids) cluster.start(id, PRESENT)
    for (const id of cluster.ids) await cluster.whenReady(id)
    expect(cluster.ids.some((id) => hasLogged(id, 'journal-replayed'))).toBe(true)
    expect([stream.failures, cluster.endings]).toEqual([[], []])
    expect(await readNumbers(client, TOPIC)).toEqual(stream.acknowledged)
  }, 300_000)
})
