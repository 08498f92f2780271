// A partition with a key index, and a way to corrupt its records on disk.

import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { batchSizeOf, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { startStage } from '../../support/stage.ts'

export const TARGET = { topic: 't', partition: 0 }

/** With several replicas, node 1 is the controller and has none. */
export async function start(replicas = [1], configs = {}) {
  const settings = { 'transaction.state.log.num.partitions': 1 }
  const stage = await startStage({ seed: 1, nodes: replicas.at(-1)!, voters: 1, settings })
  const { cluster } = stage
  const run = <T>(work: Promise<T>) => stage.done(work, 90_000)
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
  const log = await stage.findTopic('t')
  await stage.until(() => log.image.reassignment === null)
  const topic = client.topic('t', { value: text() })
  const read = async (): Promise<string[]> => {
    const values: string[] = []
    for await (const { value } of topic.records({ follow: false })) values.push(value)
    return values
  }
  return {
    ...{ stage, run, client, admin, topic, log },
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
        await stage.until(() => node.currentIncarnation === null, 60_000)
        const { fileSystem } = node.disk
        const bytes = fileSystem.peek(path)!
        for (const offset of offsets) {
          let at = 0
          while (nextOffsetOf(bytes, at) <= offset) at += batchSizeOf(bytes, at)
          fileSystem.flip(path, at + 66, 1)
        }
      }
      await stage.start()
      await stage.pass(10_000)
      for (const node of nodes) await run(log.replicaOn(node)!.log.health.scrub(async () => {}))
    },
    accept: async () => run(admin.acceptRecordLoss(await run(admin.planRecordLoss(TARGET)))),
  }
}
