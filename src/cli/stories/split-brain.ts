// `vltava demo split-brain` shows that a replaced leader cannot get a write acknowledged, because its followers ignore the old leader
// epoch. `stage` is the demo's in-process cluster, and the returned claims are checked and printed at the end.
import { FIND_BROKER_PID_COMMAND } from './by-hand.ts'
import { formatKeyRanges, numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import { BROKERS, CONTROLLER } from './node-ids.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

/** How long the old leader is given to try to replicate its record. */
const OLD_LEADER_WRITE_WAIT_MS = 500

export const splitBrainScenario: DemoScenario = {
  name: 'split-brain',
  summary: 'A replaced leader comes back, believes that it leads, and tries to write.',
  // Use the production session timeout, so that the controller fences the isolated leader.
  settings: { 'broker.session.timeout.ms': 3_000 },
  run: runScenario,
  manualSteps: {
    purpose: 'freeze a leader until another one takes a write, then wake it.',
    commands: [
      `vltava partition elect split-brain --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'kill -STOP $pid; vltava produce split-brain hello; kill -CONT $pid; vltava explain split-brain/0',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { cluster } = stage
  const topic = await stage.createTopic('orders')
  const alice = stage.client.producer()
  await sendRecordsWithKeys(alice, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  stage.narrate(
    `Broker 1 leads in epoch ${topic.firstPartition.leaderEpoch}. Each election raises that number.`,
  )

  cluster.partition([1, 'clients'], [2, 3, CONTROLLER])
  stage.narrate('The network splits. Only Alice still reaches broker 1.')
  await stage.whenInSync([2, 3])
  stage.narrate(
    `The controller gives up on it and elects broker ${topic.firstPartition.leader} in epoch ${topic.firstPartition.leaderEpoch}. The news cannot reach broker 1: now two act as leader.`,
  )
  await sendRecordsWithKeys(stage.externalClient(2).producer(), topic.name, numberedRecordKeys(51, 60)).done
  stage.narrate('Bob writes 51-60 to the new leader: acknowledged.')

  // Replace the network partition synchronously, so that no message slips between nodes that must stay disconnected.
  cluster.heal()
  cluster.partition([1], [CONTROLLER])
  cluster.partition(['clients'], [2, 3])
  const sending = sendRecordsWithKeys(alice, topic.name, ['X'])
  await stage.waitUntil('the old leader has written X', () => topic.storedKeyRanges(1).endsWith('X'))
  stage.narrate(
    'Broker 1 is back among the brokers, but has no news from the controller. Alice sends it X, and the logs disagree.',
  )
  await stage.sleep(OLD_LEADER_WRITE_WAIT_MS)
  const leadersCount = BROKERS.filter((id) => topic.actsAsLeader(id)).length
  const acknowledged = formatKeyRanges(sending.acknowledgedKeys)
  stage.narrate(
    `With acks=all it needs its followers to copy X, but they ignore an old epoch. Acknowledgements for Alice: ${acknowledged}.`,
  )

  cluster.heal()
  await sending.done
  await stage.whenInSync()
  stage.narrate(
    "Broker 1 learns of the new epoch, steps down and drops X. Alice's producer sends X again, to the true leader.",
  )
  return [
    { claim: 'Two brokers acted as leader at the same time.', actual: leadersCount, expected: 2 },
    { claim: 'The old leader acknowledged nothing.', actual: acknowledged, expected: 'none' },
    {
      claim: 'All logs agree, with the records of Bob and Alice once each.',
      actual: topic.keyRangesPerBroker,
      expected: ['1-60,X', '1-60,X', '1-60,X'],
    },
  ]
}
