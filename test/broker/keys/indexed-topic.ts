// A cluster with the indexed topic `t`. The smallest budget for the index makes the brokers write and merge its files.

import { json } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { startStage } from '../../support/stage.ts'

export async function start({ nodes = 3, configs = {}, settings = {} } = {}) {
  const small = {
    'key.index.max.bytes': 16 * 1024,
    'transaction.state.log.num.partitions': 1,
    'timer.topic.num.partitions': 1,
  }
  const stage = await startStage({
    seed: 1,
    nodes,
    voters: Math.min(3, nodes),
    settings: { ...small, ...settings },
  })
  const run = <T>(work: Promise<T>) => stage.done(work, 60_000)
  const client = stage.newClient()
  await run(
    client.admin.createTopic({
      name: 't',
      partitions: 1,
      replicationFactor: Math.min(3, nodes),
      configs: { 'key.index': 'true', ...configs },
    }),
  )
  const topic = client.topic('t', { value: json(), tombstones: true })
  const log = await stage.findTopic('t')
  const fill = (count = 200, value: unknown = 0) =>
    run(topic.sendAll(Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value }))))
  const indexOn = (node: SimulatedNode) => log.replicaOn(node)!.keyIndex!
  return { stage, run, client, topic, log, fill, indexOn }
}
