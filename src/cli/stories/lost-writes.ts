// `vltava demo lost-writes` crashes a leader that has unreplicated records, once with acks=1 and once with acks=all. `stage` is the demo's
// in-process cluster, and the returned claims are checked and printed at the end.
import { FIND_BROKER_PID_COMMAND } from './by-hand.ts'
import {
  formatKeyRanges,
  keyRangesOrErrorCode,
  numberedRecordKeys,
  type PendingSends,
  sendRecordsWithKeys,
} from './labels.ts'
import { READ_TIMEOUT_MS } from './lagging-replica.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'
import type { TopicInspector } from './topic-watch.ts'

export const lostWritesScenario: DemoScenario = {
  name: 'lost-writes',
  summary: 'A leader dies with records that no follower has: acks=1 and acks=all.',
  run: runScenario,
  manualSteps: {
    purpose: 'kill a leader right after a write with acks=all, and count the records.',
    commands: [
      `vltava partition elect lost-writes --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'seq 80 | vltava produce lost-writes && kill -9 $pid && vltava consume lost-writes -e | wc -l',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  return [...(await runWithAcksOne(stage)), await runWithAcksAll(stage)]
}

async function runWithAcksOne(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { topic, sending } = await writeToLeaderOnly(stage, 1)
  const { token } = (await sending.done).at(-1)!
  stage.narrate(
    `Its links to the followers break. A producer writes ten more records, and the leader acknowledges ${formatKeyRanges(sending.acknowledgedKeys)} at once.`,
  )
  await crashLeader(stage)
  stage.narrate(`It crashes. Broker ${topic.firstPartition.leader} takes over and never heard of them.`)
  await restartOldLeader(stage)
  stage.narrate(`Broker 1 returns, follows, and must drop ${topic.counters(1).truncatedRecords} records.`)
  const read = await keyRangesOrErrorCode(
    stage.client.read({ topic: topic.name, after: token, timeoutMs: READ_TIMEOUT_MS }),
  )
  stage.narrate(`A read with the token of receipt 80 gets ${read}.`)
  return [
    {
      claim: 'acks=1: records 71 to 80 were acknowledged, and no broker has them.',
      actual: { acknowledged: formatKeyRanges(sending.acknowledgedKeys), logs: topic.keyRangesPerBroker },
      expected: { acknowledged: '71-80', logs: ['1-70', '1-70', '1-70'] },
    },
    {
      claim: 'The writer could find out: its token reported the loss.',
      actual: read,
      expected: 'TOKEN_TRUNCATED',
    },
  ]
}

async function runWithAcksAll(stage: DemoScenarioCluster): Promise<DemoAssertion> {
  const { topic, sending } = await writeToLeaderOnly(stage, 'all')
  stage.narrate(
    `The same failure. The leader acknowledges ${formatKeyRanges(sending.acknowledgedKeys)} of 71-80.`,
  )
  await crashLeader(stage)
  await sending.done
  stage.narrate(`It crashes. The producer sends them again, to broker ${topic.firstPartition.leader}.`)
  await restartOldLeader(stage)
  stage.narrate('Broker 1 returns and follows.')
  return {
    claim: 'acks=all: they were acknowledged later, and every broker has them once.',
    actual: topic.keyRangesPerBroker,
    expected: ['1-80', '1-80', '1-80'],
  }
}

/** Creates a topic in which only the leader has records 71 to 80. */
async function writeToLeaderOnly(
  stage: DemoScenarioCluster,
  acks: 1 | 'all',
): Promise<{ readonly topic: TopicInspector; readonly sending: PendingSends }> {
  const topic = await stage.createTopic(`acks-${acks}`)
  const producer = stage.client.producer({ acks })
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 70)).done
  await stage.whenInSync()
  stage.narrate(
    acks === 1
      ? "ACKS=1: the leader's own copy is enough for a write."
      : 'ACKS=ALL, on a new topic: the followers must have it too.',
  )
  stage.cluster.partition([1], [2, 3])
  const sending = sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(71, 80))
  await stage.waitUntil('the leader has written record 80', () => topic.storedKeyRanges(1) === '1-80')
  return { topic, sending }
}

async function crashLeader(stage: DemoScenarioCluster): Promise<void> {
  await stage.takeDown(1, 'crash')
  await stage.whenInSync([2, 3])
}

async function restartOldLeader(stage: DemoScenarioCluster): Promise<void> {
  stage.cluster.heal()
  await stage.restart(1)
  await stage.whenInSync()
}
