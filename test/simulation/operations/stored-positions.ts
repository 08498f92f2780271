// POSITION: a group or a queue gets every record that was written after its position was stored, whatever the log has lost in
// between. After a clean election it gets no earlier one.
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { randomChance, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { demand } from '../invariants/violation.ts'
import { describeRefusal, LIMIT, type OperationsContext, settle } from './operations-context.ts'
import { restoreHealth } from './remedies.ts'

const GROUPS = ['reset', 'transaction'] as const
const QUEUE = 'queue'

/**
 * Stores positions without an epoch at the end of a topic with one replica, whose broker then restarts or loses its disk. It must
 * be the last step of a run, because the others do not expect that topic.
 */
export async function electUnderPositions(context: OperationsContext): Promise<void> {
  const { world, fleet, random, onMark } = context
  fleet.endFaults()
  await restoreHealth(context)
  const { client } = world.cluster.client({ name: 'positions', bootstrapNodes: fleet.members })
  const { admin } = client
  const topic = 'positions'
  const repeat = (step: () => Promise<unknown>): Promise<void> =>
    settle(context, 'LIVENESS', () => step().then(() => null))
  const send = async (prefix: string, count: number): Promise<readonly string[]> => {
    const values = Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
    await repeat(() => client.topic(topic, { value: text() }).sendAll(values.map((value) => ({ value }))))
    return values
  }
  await repeat(() =>
    admin.createTopic({ name: topic, partitions: 1, replicationFactor: 1, ifNotExists: true, ...LIMIT }),
  )
  await send('old', randomIntBetween(random, 1, 20))
  fleet.beginFaults()
  await repeat(() => storePositions(client, topic))
  fleet.endFaults()
  await restoreHealth(context)

  const { topics, topicIds } = world.cluster
    .runningNodes()
    .find(({ server }) => server.broker?.image.topicIds.has(topic))!.server.broker!.image
  const host = topics.get(topicIds.get(topic)!)!.partitions[0]!.replicas[0]!
  const isUnclean = randomChance(random, 70)
  if (isUnclean) fleet.destroy(host)
  else fleet.kill(host)
  fleet.start([host])
  fleet.beginFaults()
  // Health names the queue until a worker has moved it back, so the remedies run beside the application.
  const consume = async (): Promise<void> =>
    checkDelivery(context, client, topic, await send('new', randomIntBetween(random, 1, 40)))
  await Promise.all([restoreHealth(context), consume()])

  fleet.endFaults()
  await restoreHealth(context)
  onMark(`positions after ${isUnclean ? 'an unclean' : 'a clean'} election`)
}

async function storePositions(client: Client, topic: string): Promise<void> {
  const { groups, queues } = client.admin
  const toEnd = { topics: [topic], to: 'end', ...LIMIT } as const
  const [reset] = await groups.reset({ group: `${topic}-reset`, ...toEnd })
  await queues.reset({ queue: `${topic}-${QUEUE}`, ...toEnd })
  const offsets = [{ topic, partition: 0, offset: reset!.position }]
  await client.transaction((tx) => tx.commitOffsets(`${topic}-transaction`, offsets), LIMIT)
}

async function checkDelivery(
  context: OperationsContext,
  client: Client,
  name: string,
  expected: readonly string[],
): Promise<void> {
  const topic = client.topic(name, { value: text() })
  const checks = [...GROUPS, QUEUE].map(async (kind) => {
    const group = `${name}-${kind}`
    const seen = new Set<string>()
    const handler = ({ value }: { readonly value: string }): void => void seen.add(value)
    const worker =
      kind === QUEUE ? topic.work(group, handler, { deadLetter: false }) : topic.consume(group, handler)
    let failure = ''
    worker.done.catch((error: unknown) => {
      failure = `, and ended with ${String(error)}`
    })
    await settle(context, 'POSITION', () => {
      const missing = expected.find((value) => !seen.has(value))
      return missing === undefined ? null : `${group} has not received ${missing}${failure}`
    })
    demand(seen.size === expected.length, 'POSITION', () => `${group} was rewound: ${[...seen].join(' ')}`)
    await worker.close().catch(describeRefusal)
  })
  await Promise.all(checks)
}
