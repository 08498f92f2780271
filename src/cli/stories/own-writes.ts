// `vltava demo own-writes` shows read-your-writes. A lagging replica lacks a user's own record, unless the read passes the consistency
// token of the write. `stage` is the demo's in-process cluster.
import { keyRangesOf, keyRangesOrErrorCode, numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import { disconnectReplicaFromLeader, READ_TIMEOUT_MS, readFromLaggingReplica } from './lagging-replica.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export const readYourWritesScenario: DemoScenario = {
  name: 'own-writes',
  summary: 'A user posts a comment, reloads the page, and her comment is not there.',
  run: runScenario,
  manualSteps: {
    purpose: 'write, keep the token, and read with it from a follower.',
    commands: [
      "token=$(vltava produce own-writes 'my comment' --acks 1 --print-token)",
      'vltava consume own-writes --read-from any --after $token -e',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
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
