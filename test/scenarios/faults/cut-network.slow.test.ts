// All links are cut for some seconds. Messages in flight then wait for TCP, which tries ever more rarely.

import { describe, expect, it } from 'vitest'
import { startStage } from '../../support/stage.ts'

const PARTITIONS = 6
/** Virtual milliseconds from the end of the cut until each partition has acknowledged a record again. */
const BACK_MAX_MS = 2_000

/** A cluster with a producer that always has one record under way for each partition. */
async function writingCluster(seed: number) {
  const stage = await startStage({ seed, nodes: 3, backsOff: true })
  const { cluster, kernel } = stage
  const { client } = cluster.client({ name: 'writer' })
  await stage.done(client.admin.createTopic({ name: 't', partitions: PARTITIONS, replicationFactor: 3 }))
  const producer = client.producer()
  const acknowledged = new Set<number>()
  const failures: unknown[] = []
  const write = (partition: number): void => {
    producer.send({ topic: 't', partition, value: 'x' }).then(
      () => {
        acknowledged.add(partition)
        kernel.schedule(kernel.nowMs + 20, () => write(partition))
      },
      (error: unknown) => failures.push(error),
    )
  }
  for (let partition = 0; partition < PARTITIONS; partition++) write(partition)
  /** Resolves with the virtual milliseconds until each partition has acknowledged a record from now on. */
  const untilAcknowledged = (): Promise<number> => {
    acknowledged.clear()
    return stage.until(() => acknowledged.size === PARTITIONS, 60_000)
  }
  await untilAcknowledged()
  return { stage, untilAcknowledged, failures }
}

describe('a network that was cut', () => {
  it.each([
    [3_000, 1],
    [5_000, 2],
    [8_000, 1],
    [12_000, 3],
  ])('all links for %i ms (seed %i) -> acknowledgements are back within two seconds', async (cutMs, seed) => {
    const { stage, untilAcknowledged, failures } = await writingCluster(seed)
    stage.network.partition([...stage.nodes.map(({ name }) => [name]), ['writer']])
    await stage.pass(cutMs)
    stage.network.heal()
    expect(await untilAcknowledged()).toBeLessThan(BACK_MAX_MS)
    expect([...stage.failures, ...failures]).toEqual([])
  })

  it('a node that stalls, on a network that is sound -> its connections stay', async () => {
    const { stage, untilAcknowledged, failures } = await writingCluster(4)
    const node = stage.nodes[0]!
    node.pause()
    await stage.pass(2_500)
    node.resume()
    await untilAcknowledged()
    expect(stage.events).not.toContain('connection-replaced')
    expect(failures).toEqual([])
  })
})
