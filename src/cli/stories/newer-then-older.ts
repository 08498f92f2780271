// `vltava demo newer-then-older` shows monotonic reads. A reader who switches to a lagging replica sees older data, unless a session
// remembers how far the reader has read. `stage` is the demo's in-process cluster.
import { keyRangesOf, numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import { disconnectReplicaFromLeader, READ_TIMEOUT_MS, readFromLaggingReplica } from './lagging-replica.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export const nonMonotonicReadScenario: DemoScenario = {
  name: 'newer-then-older',
  summary: 'A reader sees new records, reloads, and they are gone again.',
  run: runScenario,
  manualSteps: {
    purpose: 'ask each broker for the last record. With the token none shows an older one.',
    commands: [
      'token=$(seq 8 | vltava produce newer-then-older --print-token)',
      'for id in 1 2 3; do vltava consume newer-then-older --read-from $id --after $token -o -1 -e; done',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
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
