// `vltava demo answer-before-question` shows a causal read. A lagging replica serves an answer before the question in another partition,
// unless the answer carries the question's consistency token and the consumer honors it. `stage` is the demo's in-process cluster.
import { mayBeUnawaited } from '../../base/async/maybe-async.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import { recordKeyText } from './labels.ts'
import { disconnectReplicaFromLeader, READ_TIMEOUT_MS, REPLICA_DISCONNECTED_MS } from './lagging-replica.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export const answerBeforeQuestionScenario: DemoScenario = {
  name: 'answer-before-question',
  summary: 'A reader of two partitions gets an answer before its question.',
  run: runScenario,
  manualSteps: {
    purpose: 'tie an answer to its question in another partition, and read both.',
    topicOptions: '--partitions 2',
    commands: [
      "token=$(vltava produce answer-before-question -p 1 'Lunch?' --print-token)",
      "vltava produce answer-before-question -p 0 'At noon.' --depends-on $token",
      'vltava consume answer-before-question --causal -e',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { client } = stage
  const topic = await stage.createTopic('chat', { partitions: 2, observer: 3 })
  await disconnectReplicaFromLeader(stage, topic)
  stage.narrate(
    'A chat has two partitions, led by brokers 1 and 2. Broker 3 copies both as an observer. Now its link to broker 1 stalls.',
  )
  const producer = client.producer()
  await producer.send({ topic: topic.name, partition: 0, key: 'Q', value: 'Lunch?' })
  stage.narrate('Alice asks "Lunch?" (Q) in the first partition.')
  const { token } = await client.read({ topic: topic.name, partition: 0, maxWaitMs: READ_TIMEOUT_MS })
  await producer.send({ topic: topic.name, partition: 1, key: 'A', value: 'At noon.', dependsOn: token })
  await stage.waitUntil('broker 3 has the answer', () => topic.storedKeyRanges(3) === 'A')
  stage.narrate(
    'Bob reads it and answers "At noon." (A) in the second one. He attaches the token of his read: send({ dependsOn: token }).',
  )

  // A long maxWaitMs, because a consumer falls back to the leader when a replica's response is overdue.
  const reading = { topic: topic.name, from: 0, readFrom: 3, maxWaitMs: 30_000 }
  const carol = collectFirstTwoKeys(client.consumer(reading))
  await stage.waitUntil('Carol gets a record', () => carol.keys.length > 0)
  stage.narrate(
    `A PLAIN CONSUMER, Carol, reads broker 3 and gets ${carol.keys.join(', ')} first. Each partition is in order, but nothing orders the two.`,
  )
  const causal = client.consumer({ ...reading, causal: true, causalWaitMs: READ_TIMEOUT_MS })
  const dave = collectFirstTwoKeys(causal)
  const isHolding = (): boolean => causal.health().partitions.some(({ waitsFor }) => waitsFor !== null)
  await stage.waitUntil('the answer reaches Dave', () => isHolding() || dave.keys.length > 0)
  stage.narrate(
    'A CAUSAL CONSUMER, Dave, has causal: true. It fetches A too, finds the token, and holds A back.',
  )

  await stage.sleep(REPLICA_DISCONNECTED_MS)
  stage.cluster.heal()
  await Promise.all([carol.done, dave.done])
  stage.narrate(
    `The link recovers. Carol has read ${carol.keys.join(', ')}. Dave has read ${dave.keys.join(', ')}.`,
  )
  return [
    {
      claim: 'The plain consumer got the answer before the question.',
      actual: carol.keys,
      expected: ['A', 'Q'],
    },
    {
      claim: 'The causal consumer got the question first: "consistent prefix".',
      actual: dave.keys,
      expected: ['Q', 'A'],
    },
  ]
}

function collectFirstTwoKeys(consumer: Consumer): {
  readonly keys: readonly string[]
  readonly done: Promise<void>
} {
  const keys: string[] = []
  const collect = async (): Promise<void> => {
    for await (const record of consumer) if (keys.push(recordKeyText(record)) === 2) return
  }
  return { keys, done: mayBeUnawaited(collect()) }
}
