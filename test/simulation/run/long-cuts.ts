// Cuts between nodes that outlast a leader's lease, while clients reach every node.

import type { Random } from '../../../src/base/random.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import {
  type ClusterImage,
  hasVote,
  isInIsrOrElr,
  type PartitionImage,
} from '../../../src/core/metadata/cluster-image.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { SimulatedNetwork } from '../../../src/testing/network/simulated-network.ts'
import { randomElement, shuffled } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import { STEP_ASIDE_MAX_MS } from '../invariants/stale-leaders.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from './operator.ts'

export const LONG_CUT_MS = 15_000
const TOPIC = 'single-connection'
const POLL_MS = 100

export interface LongCutOptions {
  readonly cluster: SimulatedCluster
  readonly network: SimulatedNetwork
  readonly random: Random
  readonly image: () => ClusterImage
}

export function cutOffMinority(options: LongCutOptions): void {
  const { cluster, random } = options
  const ids = shuffled(
    random,
    cluster.nodes.map(({ id }) => id),
  )
  cutOff(options, ids.slice(0, 1 + random.below(Math.floor((ids.length - 1) / 2))))
}

/**
 * SINGLE-CONNECTION: clients that are connected only to a leader are with its successor 10 s after the election. The cluster must
 * be at rest.
 * @returns false if the cluster could not replace the leader
 */
export async function checkSingleConnections(options: LongCutOptions): Promise<boolean> {
  const { cluster, network, random, image } = options
  const running = cluster.runningNodes().map(({ id }) => id)
  if ([...image().brokers.values()].filter(({ fenced, cordoned }) => !fenced && !cordoned).length < 3)
    return false
  const { client, clock } = cluster.client({ bootstrapNodes: running })
  const configs = { 'min.insync.replicas': '1' }
  await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3, configs })
  await client.producer().send({ topic: TOPIC, value: 'before' })
  const partition = () => image().topics.get(image().topicIds.get(TOPIC)!)!.partitions[0]!
  const leader = partition().leader!
  const connect = () => cluster.client({ bootstrapNodes: [leader] }).client
  const records = connect().topic(TOPIC, { value: text() }).records({ from: 'beginning' })
  const seen = new Set<string>()
  const reading = (async () => {
    for await (const { value } of records) seen.add(value)
  })()
  const producer = connect().producer({ acks: randomElement(random, [0, 1, 'all'] as const) })
  await producer.send({ topic: TOPIC, value: 'connected' })
  while (!seen.has('connected')) await sleep(clock, POLL_MS)

  const hasSuccessor = await replaceLeader(options, { leader, running, partition, clock })
  if (hasSuccessor) {
    const sends: Promise<unknown>[] = []
    // Until the leader steps aside, it may take and lose records that are sent with acks=0 or 1.
    for (let ms = 0; ms < STEP_ASIDE_MAX_MS && !seen.has('after'); ms += 5 * POLL_MS) {
      sends.push(producer.send({ topic: TOPIC, value: 'after' }).catch(() => {}))
      await sleep(clock, 5 * POLL_MS)
    }
    demand(seen.has('after'), 'SINGLE-CONNECTION', () => `clients have not left the cut-off leader ${leader}`)
    network.heal()
    await Promise.all(sends)
  } else network.heal()
  await records.close()
  await reading
  return hasSuccessor
}

/** Cuts off the leader, alone or with a follower. Resolves to whether a replica on the other side has taken over. */
async function replaceLeader(
  options: LongCutOptions,
  {
    leader,
    running,
    partition,
    clock,
  }: { leader: NodeId; running: readonly NodeId[]; partition: () => PartitionImage; clock: SimulatedClock },
): Promise<boolean> {
  const { cluster, random, image } = options
  const { isr } = partition()
  const { voters } = image()
  // A node whose disk was wiped runs, but may not have its vote back yet.
  const voting = running.filter((nodeId) =>
    hasVote({ voters }, { nodeId, directoryId: cluster.node(nodeId).server?.directory.directoryId ?? '' }),
  )
  const sides = [[leader], ...isr.filter((id) => id !== leader).map((id) => [leader, id])].filter(
    (side) =>
      isr.some((id) => !side.includes(id)) &&
      2 * voting.filter((id) => !side.includes(id)).length > voters.length,
  )
  if (sides.length === 0) return false
  const side = randomElement(random, sides)
  const isReplaced = (): boolean => !side.includes(partition().leader ?? leader)
  // With a short session timeout, a new controller can fence the reachable replicas first. The partition must then wait.
  const hasCandidate = (): boolean =>
    partition().replicas.some((id) => !side.includes(id) && isInIsrOrElr(partition(), id))
  // The end of an earlier fault can still heal the network, so the cut is renewed.
  do {
    cutOff(options, side)
    await sleep(clock, POLL_MS)
  } while (!isReplaced() && hasCandidate())
  return isReplaced()
}

function cutOff({ cluster, network }: LongCutOptions, side: readonly NodeId[]): void {
  const names = (isInside: boolean): string[] =>
    cluster.nodes.filter(({ id }) => side.includes(id) === isInside).map(({ name }) => name)
  network.partition([names(true), names(false)])
}
