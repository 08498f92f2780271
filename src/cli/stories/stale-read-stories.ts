// The stories of `vltava demo` about stale reads. In each, broker 3 is an observer that stops receiving records from the leader, broker 1.
// `stage` is the demo's in-process cluster, and the returned claims are checked and printed at the end. An observer is an asynchronous
// replica, which never joins the ISR. A consistency token names the offsets of some records, so that a read can wait until its replica has
// them.

import { mayBeUnawaited } from '../../base/async/promises.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import {
  keyRangesOf,
  keyRangesOrErrorCode,
  numberedRecordKeys,
  READ_TIMEOUT_MS,
  recordKeyText,
  sendRecordsWithKeys,
} from './labels.ts'
import type { DemoAssertion, DemoScenario, DemoScenarioCluster, TopicInspector } from './stage.ts'

/** How long broker 3 stays disconnected from the leader while a read waits there. */
const REPLICA_DISCONNECTED_MS = 500

/** Shows read-your-writes. A lagging replica lacks a user's own record, unless the read passes the consistency token of the write. */
export const readYourWritesScenario: DemoScenario = {
  name: 'own-writes',
  summary: 'A user posts a comment, reloads the page, and her comment is not there.',
  run: runOwnWrites,
  manualSteps: {
    purpose: 'write, keep the token, and read with it from a follower.',
    commands: [
      "token=$(vltava produce own-writes 'my comment' --acks 1 --print-token)",
      'vltava consume own-writes --read-from any --after $token -e',
    ],
  },
}

async function runOwnWrites(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { client } = stage
  const topic = await stage.createTopic('comments', { observer: 3 })
  const producer = client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 5)).done
  await disconnectReplicaFromLeader(stage, topic)
  stage.narrate(
    'A page with five comments is read from broker 3, an observer: no write waits for it. Now its link to the leader stalls.',
  )
  const { token, replicas } = await producer.send({ topic: topic.name, key: '6', value: 'Nice photo!' })
  stage.narrate(
    `Alice posts comment 6. Her receipt says that brokers ${replicas.map(({ id }) => id).join(' and ')} have it, and has a token that names its place in the log.`,
  )

  const page = { topic: topic.name, readFrom: 3, maxWaitMs: READ_TIMEOUT_MS }
  const without = keyRangesOf(await client.read(page))
  stage.narrate(
    `WITHOUT THE TOKEN she reloads and sees ${without}. Her comment is safe, but to her it looks lost.`,
  )
  const impatient = await keyRangesOrErrorCode(client.read({ ...page, after: token, maxWaitMs: 100 }))
  stage.narrate(
    `WITH THE TOKEN, read({ after: token }), broker 3 knows that it lacks something. A read in a hurry gets ${impatient}.`,
  )
  const patient = keyRangesOf(
    await readFromLaggingReplica(stage, topic, () => client.read({ ...page, after: token })),
  )
  stage.narrate(`A patient read waits until the link recovers. Alice sees ${patient}.`)
  return [
    { claim: 'Without the token Alice missed her own write.', actual: without, expected: '1-5' },
    {
      claim: 'With it the lagging replica did not show the old page.',
      actual: impatient === without,
      expected: false,
    },
    { claim: 'It answered once it had her comment: "read your writes".', actual: patient, expected: '1-6' },
  ]
}

/**
 * Shows monotonic reads. A reader who switches to a lagging replica sees older data, unless a session remembers how far the reader has
 * read.
 */
export const nonMonotonicReadScenario: DemoScenario = {
  name: 'newer-then-older',
  summary: 'A reader sees new records, reloads, and they are gone again.',
  run: runNewerThenOlder,
  manualSteps: {
    purpose: 'ask each broker for the last record. With the token none shows an older one.',
    commands: [
      'token=$(seq 8 | vltava produce newer-then-older --print-token)',
      'for id in 1 2 3; do vltava consume newer-then-older --read-from $id --after $token -o -1 -e; done',
    ],
  },
}

async function runNewerThenOlder(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { client } = stage
  const topic = await stage.createTopic('news', { observer: 3 })
  const producer = client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 5)).done
  await disconnectReplicaFromLeader(stage, topic)
  stage.narrate(
    'A news page is read from brokers 2 and 3 in turn. Broker 3 is an observer: no write waits for it. Now its link stalls.',
  )
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(6, 8)).done
  await stage.waitUntil('broker 2 serves the news', () => topic.servesWholeLog(2))
  stage.narrate('A reporter adds three items.')

  const page = { topic: topic.name, maxWaitMs: READ_TIMEOUT_MS }
  const first = keyRangesOf(await client.read({ ...page, readFrom: 2 }))
  stage.narrate(`WITHOUT A SESSION Bob gets broker 2 and sees ${first}.`)
  const second = keyRangesOf(await client.read({ ...page, readFrom: 3 }))
  stage.narrate(`He reloads, gets broker 3 and sees ${second}. Time runs backwards.`)

  const session = client.session()
  const third = keyRangesOf(await session.read({ ...page, readFrom: 2 }))
  const cookie = session.token()
  stage.narrate(
    `WITH A SESSION he gets broker 2 and sees ${third}. A cookie of ${cookie.length} characters, session.token(), remembers how far he has read.`,
  )
  stage.narrate(
    'He reloads. client.session(cookie) asks broker 3 for a page that is at least as new, so broker 3 lets the read wait.',
  )
  const fourth = keyRangesOf(
    await readFromLaggingReplica(stage, topic, () => client.session(cookie).read({ ...page, readFrom: 3 })),
  )
  stage.narrate(`The link recovers, broker 3 answers, and Bob sees ${fourth}.`)
  return [
    {
      claim: 'Without a session the second page was older than the first.',
      actual: [first, second],
      expected: ['1-8', '1-5'],
    },
    {
      claim: 'With a session it was not, on the same replicas: "monotonic reads".',
      actual: [third, fourth],
      expected: ['1-8', '1-8'],
    },
  ]
}

/**
 * Shows a causal read. A lagging replica serves an answer before the question in another partition, unless the answer carries the
 * question's consistency token and the consumer honors it.
 */
export const answerBeforeQuestionScenario: DemoScenario = {
  name: 'answer-before-question',
  summary: 'A reader of two partitions gets an answer before its question.',
  run: runAnswerBeforeQuestion,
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

async function runAnswerBeforeQuestion(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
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

/** Waits until all brokers serve the existing records, then disconnects broker 3 from the leader, broker 1. */
async function disconnectReplicaFromLeader(stage: DemoScenarioCluster, topic: TopicInspector): Promise<void> {
  await stage.whenInSync()
  await stage.waitUntil(
    'the followers serve readers',
    () => topic.servesWholeLog(2) && topic.servesWholeLog(3),
  )
  stage.cluster.partition([1], [3])
}

/** Reconnects the lagging broker 3 only after `read` has reached it, so a broker that did not wait would return stale data. */
async function readFromLaggingReplica<T>(
  stage: DemoScenarioCluster,
  topic: TopicInspector,
  read: () => Promise<T>,
): Promise<T> {
  const before = topic.counters(3).fetchRequests
  const reading = mayBeUnawaited(read())
  await Promise.race([
    reading,
    stage.waitUntil('the read reaches broker 3', () => topic.counters(3).fetchRequests > before),
  ])
  await stage.sleep(REPLICA_DISCONNECTED_MS)
  stage.cluster.heal()
  return reading
}
