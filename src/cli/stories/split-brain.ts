import { FIND_PID } from './by-hand.ts'
import { numbers, ranges, sendLabels } from './labels.ts'
import { BROKERS, CONTROLLER } from './node-ids.ts'
import type { StoryCluster } from './stage.ts'
import type { Check, Story } from './story.ts'

/** How long the old leader is given to try to replicate its record. */
const ATTEMPT_MS = 500

export const splitBrain: Story = {
  name: 'split-brain',
  summary: 'A replaced leader comes back, believes that it leads, and tries to write.',
  // Use the production session timeout, so that the controller fences the isolated leader.
  settings: { 'broker.session.timeout.ms': 3_000 },
  play,
  byHand: {
    purpose: 'freeze a leader until another one takes a write, then wake it.',
    commands: [
      `vltava partition elect split-brain --to 3; ${FIND_PID}`,
      'kill -STOP $pid; vltava produce split-brain hello; kill -CONT $pid; vltava explain split-brain/0',
    ],
  },
}

async function play(stage: StoryCluster): Promise<readonly Check[]> {
  const { cluster } = stage
  const topic = await stage.topic('orders')
  const alice = stage.client.producer()
  await sendLabels(alice, topic.name, numbers(1, 50)).done
  await stage.whenInSync()
  stage.narrate(`Broker 1 leads in epoch ${topic.state.leaderEpoch}. Each election raises that number.`)

  cluster.partition([1, 'clients'], [2, 3, CONTROLLER])
  stage.narrate('The network splits. Only Alice still reaches broker 1.')
  await stage.whenInSync([2, 3])
  stage.narrate(
    `The controller gives up on it and elects broker ${topic.state.leader} in epoch ${topic.state.leaderEpoch}. The news cannot reach broker 1: now two act as leader.`,
  )
  await sendLabels(stage.externalClient(2).producer(), topic.name, numbers(51, 60)).done
  stage.narrate('Bob writes 51-60 to the new leader: acknowledged.')

  // Replace the network partition synchronously, so that no message slips between nodes that must stay disconnected.
  cluster.heal()
  cluster.partition([1], [CONTROLLER])
  cluster.partition(['clients'], [2, 3])
  const sending = sendLabels(alice, topic.name, ['X'])
  await stage.until('the old leader has written X', () => topic.log(1).endsWith('X'))
  stage.narrate(
    'Broker 1 is back among the brokers, but has no news from the controller. Alice sends it X, and the logs disagree.',
  )
  await stage.sleep(ATTEMPT_MS)
  const leadersCount = BROKERS.filter((id) => topic.leads(id)).length
  const acknowledged = ranges(sending.acknowledged)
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
    { claim: 'Two brokers acted as leader at the same time.', seen: leadersCount, expected: 2 },
    { claim: 'The old leader acknowledged nothing.', seen: acknowledged, expected: 'none' },
    {
      claim: 'All logs agree, with the records of Bob and Alice once each.',
      seen: topic.logs,
      expected: ['1-60,X', '1-60,X', '1-60,X'],
    },
  ]
}
