// A partition with a key index, and a way to corrupt its records on disk.
import { expect, onTestFinished } from 'vitest'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { batchSizeOf, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { VirtualCluster } from '../../scenarios/virtual-cluster.ts'
import { VirtualTopic } from '../../scenarios/virtual-topic.ts'

export const TARGET = { topic: 't', partition: 0 }

/** With several replicas, node 1 is the controller and has none. */
export async function start(replicas = [1], configs = {}) {
  const settings = { 'transaction.state.log.num.partitions': 1 }
  const virtual = new VirtualCluster({ seed: 1, nodes: replicas.at(-1)!, voters: 1, settings })
  onTestFinished(() => expect(virtual.failures).toEqual([]))
  const { cluster } = virtual
  for (const node of cluster.nodes) node.start()
  await virtual.untilAllReady()
  const run = <T>(work: Promise<T>) => virtual.done(work, 90_000)
  const { client } = cluster.client()
  const { admin } = client
  await run(
    admin.createTopic({
      name: 't',
      partitions: 1,
      replicationFactor: replicas.length,
      configs: { 'key.index': 'true', ...configs },
    }),
  )
  await run(admin.reassignPartitions([{ ...TARGET, replicas }]))
  const log = await VirtualTopic.find(virtual, 't')
  await virtual.until(() => log.image.reassignment === null)
  const topic = client.topic('t', { value: text() })
  const read = async (): Promise<string[]> => {
    const values: string[] = []
    for await (const { value } of topic.records({ follow: false })) values.push(value)
    return values
  }
  return {
    ...{ virtual, run, client, admin, topic, log },
    read: () => run(read()),
    get: async (key: string) => (await run(topic.get(key)))?.value,
    /** The first letter of a value is its key. */
    send: async (...values: string[]): Promise<void> => {
      for (const value of values) await run(topic.send(value, { key: value[0]! }))
    },
    /** Flips a bit in the batches of the offsets on all replicas, and lets them find that. */
    damage: async (offsets: number[]): Promise<void> => {
      const nodes = replicas.map((id) => cluster.node(id))
      const { directory } = log.replicaOn(nodes[0]!)!.keyIndex!.context
      const path = `${directory}/${'0'.repeat(20)}.log`
      for (const node of nodes) {
        node.stop()
        await virtual.until(() => node.currentIncarnation === null, 60_000)
        const { fileSystem } = node.disk
        const bytes = fileSystem.peek(path)!
        for (const offset of offsets) {
          let at = 0
          while (nextOffsetOf(bytes, at) <= offset) at += batchSizeOf(bytes, at)
          fileSystem.flip(path, at + 66, 1)
        }
      }
      for (const node of nodes) node.start()
      await virtual.untilAllReady()
      await virtual.pass(10_000)
      for (const node of nodes) await run(log.replicaOn(node)!.log.health.scrub(async () => {}))
    },
    accept: async () => run(admin.acceptRecordLoss(await run(admin.planRecordLoss(TARGET)))),
  }
}
