// The stories of `vltava demo` about leaders and followers that fail. Each plays on `stage`, the demo's in-process cluster, and returns
// claims, which are checked and printed at the end.
//
// The cluster has the brokers 1 to 3 and a separate controller. A new topic has one partition on all three, which broker 1 leads. Each
// record has a label as its key, so a log can be written as `1-60,X`, and `keyRangesPerBroker` has that text for brokers 1, 2 and 3.
// `whenInSync` waits until the given brokers, or all, have caught up with a leader among them. `cluster.partition` cuts the network between
// two groups until `heal`.

import { mayBeUnawaited } from '../../base/async/promises.ts'
import { formatCount } from '../../base/display.ts'
import type { LeaderElected } from '../../client/admin/elections.ts'
import type { Producer } from '../../client/producer/producer.ts'
import { formatSeconds } from '../terminal/output.ts'
import {
  BROKERS,
  CONTROLLER,
  formatKeyRanges,
  keyRangesOrErrorCode,
  numberedRecordKeys,
  type PendingSends,
  READ_TIMEOUT_MS,
  sendRecordsWithKeys,
} from './labels.ts'
import type { DemoAssertion, DemoScenario, DemoScenarioCluster, TopicInspector } from './stage.ts'

/** A shell command that sets $pid to broker 3's pid. */
const FIND_BROKER_PID_COMMAND = "pid=$(vltava cluster status | awk '$1==3 {print $3}')"

/** Shows that a crashed follower copies only the records that it missed. */
export const followerRejoinScenario: DemoScenario = {
  name: 'follower-returns',
  summary: 'A follower crashes, comes back and copies only the records it missed.',
  run: runFollowerReturns,
  manualSteps: {
    purpose: 'kill a broker, write, start it again, and read the history of the partition.',
    commands: [
      FIND_BROKER_PID_COMMAND,
      'kill -9 $pid && seq 20 | vltava produce follower-returns',
      'vltava cluster up -d && vltava explain follower-returns/0',
    ],
  },
}

async function runFollowerReturns(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const producer = stage.client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  stage.narrate('A producer writes 50 records to the leader. Both followers copy them: they are "in sync".')

  await stage.takeDown(3, 'crash')
  stage.narrate('Broker 3 crashes. Its files stay.')
  await stage.waitUntil('broker 3 leaves the in-sync set', () => !topic.firstPartition.isr.includes(3))
  stage.narrate(
    `The controller notices. Only brokers ${topic.isrText} count as in sync now, so no write waits for the dead broker.`,
  )
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(51, 70)).done
  const whileDown = topic.keyRangesPerBroker
  const missedBytes = topic.readSegmentFiles(1).length - topic.readSegmentFiles(3).length
  stage.narrate('The producer writes 20 more. Broker 3 misses them.')

  await stage.restart(3)
  stage.narrate(
    `Broker 3 starts and finds ${whileDown[2]} in its log. The log is its bookmark: it asks the leader for the records after that.`,
  )
  await stage.whenInSync()
  const copiedBytes = topic.counters(3).replicationBytesIn
  stage.narrate(
    `It has fetched ${formatCount(copiedBytes)} of the log's ${formatCount(topic.readSegmentFiles(1).length)} bytes and has caught up. Brokers ${topic.isrText} are in sync again.`,
  )
  return [
    {
      claim: 'Writes went on while the follower was down.',
      actual: whileDown,
      expected: ['1-70', '1-70', '1-50'],
    },
    {
      claim: 'It fetched records 51 to 70, and not a byte more.',
      actual: copiedBytes,
      expected: missedBytes,
    },
    {
      claim: "Its log equals the leader's, byte for byte.",
      actual: topic.readSegmentFiles(3).equals(topic.readSegmentFiles(1)),
      expected: true,
    },
  ]
}

/** Crashes a leader that has unreplicated records, once with acks=1 and once with acks=all. */
export const lostWritesScenario: DemoScenario = {
  name: 'lost-writes',
  summary: 'A leader dies with records that no follower has: acks=1 and acks=all.',
  run: runLostWrites,
  manualSteps: {
    purpose: 'kill a leader right after a write with acks=all, and count the records.',
    commands: [
      `vltava partition elect lost-writes --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'seq 80 | vltava produce lost-writes && kill -9 $pid && vltava consume lost-writes -e | wc -l',
    ],
  },
}

async function runLostWrites(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  return [...(await runWithAcksOne(stage)), await runWithAcksAll(stage)]
}

async function runWithAcksOne(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { topic, sending } = await writeToLeaderOnly(stage, 1)
  // A receipt's token names the log position of its record. A read `after` the token must include that record, or it fails.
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

/** Shows that a broken link between a leader and one follower causes no election. */
export const falseAlarmScenario: DemoScenario = {
  name: 'false-alarm',
  summary: 'One link breaks, and a healthy leader looks dead to its follower.',
  // The production default, with which a leader drops a silent follower from the ISR after 2 s.
  settings: { 'replica.fetch.wait.max.ms': 500 },
  run: runFalseAlarm,
  manualSteps: {
    purpose: 'freeze a leader for one second, less than its session of three. It stays leader.',
    commands: [
      `vltava partition elect false-alarm --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'kill -STOP $pid; sleep 1; kill -CONT $pid; vltava explain false-alarm/0',
    ],
  },
}

async function runFalseAlarm(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const producer = stage.client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  const { leader, leaderEpoch } = topic.firstPartition
  stage.narrate(`Broker ${leader} leads in epoch ${leaderEpoch}. Each election raises that number.`)

  stage.cluster.partition([1], [3])
  stage.narrate('The link between brokers 1 and 3 breaks. Both are healthy.')
  const sending = sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(51, 60))
  await stage.waitUntil('broker 2 has record 60', () => topic.storedKeyRanges(2) === '1-60')
  stage.narrate('A producer writes 51-60. The leader waits for broker 3.')
  await stage.waitUntil('broker 3 misses its leader', () => stage.hasReportedUnreachable(3, 1))
  stage.narrate(
    'Broker 3 reports its leader as unreachable. It cannot tell a dead broker from a dead link, so it must not take over. Only the controller elects, and it still hears broker 1.',
  )
  await sending.done
  const whileCut = topic.keyRangesPerBroker
  stage.narrate(
    `The silent follower loses its place instead: only brokers ${topic.isrText} count as in sync. The leader acknowledges ${formatKeyRanges(sending.acknowledgedKeys)}.`,
  )

  stage.cluster.heal()
  await stage.whenInSync()
  stage.narrate(
    `The link works again, and broker 3 catches up. Broker ${topic.firstPartition.leader} leads in epoch ${topic.firstPartition.leaderEpoch}.`,
  )
  return [
    {
      claim: 'The alarm caused no election: the leader and its epoch are the same.',
      actual: { leader: topic.firstPartition.leader, leaderEpoch: topic.firstPartition.leaderEpoch },
      expected: { leader, leaderEpoch },
    },
    {
      claim: 'Writes went on with two copies while the link was broken.',
      actual: whileCut,
      expected: ['1-60', '1-60', '1-50'],
    },
    {
      claim: 'Every broker has every record in the end.',
      actual: topic.keyRangesPerBroker,
      expected: ['1-60', '1-60', '1-60'],
    },
  ]
}

/** How long the old leader is given to try to replicate its record. */
const OLD_LEADER_WRITE_WAIT_MS = 500

/** Shows that a replaced leader cannot get a write acknowledged, because its followers ignore the old leader epoch. */
export const splitBrainScenario: DemoScenario = {
  name: 'split-brain',
  summary: 'A replaced leader comes back, believes that it leads, and tries to write.',
  settings: {
    // Use the production session timeout, so that the controller fences the isolated leader.
    'broker.session.timeout.ms': 3_000,
    // A lease is the time for which a broker may serve clients without news from the controller.
    // The leader's lease grows with this timeout. The usual 5 s can be over on a busy machine before Alice writes, and it would refuse her.
    'controller.quorum.election.timeout.ms': 30_000,
  },
  run: runSplitBrain,
  manualSteps: {
    purpose: 'freeze a leader until another one takes a write, then wake it.',
    commands: [
      `vltava partition elect split-brain --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'kill -STOP $pid; vltava produce split-brain hello; kill -CONT $pid; vltava explain split-brain/0',
    ],
  },
}

async function runSplitBrain(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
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

const FOLLOWER_DISCONNECTED_MS = 500

/** Compares three ways to write while one follower stalls: acks=all, acks=1, and acks=all with that follower as an observer. */
export const slowFollowerScenario: DemoScenario = {
  name: 'slow-follower',
  summary: 'One follower is slow: wait for it, wait for no follower, or make it an observer.',
  run: runSlowFollower,
  manualSteps: {
    purpose: 'make broker 3 an observer, freeze it, and write.',
    commands: [
      'vltava partition elect slow-follower --to 1 && vltava partition demote slow-follower/0 --broker 3',
      FIND_BROKER_PID_COMMAND,
      'kill -STOP $pid; vltava produce slow-follower hello; kill -CONT $pid',
      'vltava consume slow-follower --read-from 3 -c 1',
    ],
  },
}

interface WriteResult {
  readonly latencyText: string
  /** The brokers that had the record in their segment files when it was acknowledged. */
  readonly brokersWithRecord: readonly number[]
}

async function runSlowFollower(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { cluster, client } = stage
  const topic = await stage.createTopic('orders')
  const careful = client.producer({ acks: 'all' })
  const write = async (producer: Producer, label: string): Promise<WriteResult> => {
    cluster.partition([1], [3])
    const startMs = performance.now()
    await sendRecordsWithKeys(producer, topic.name, [label]).done
    return {
      latencyText: formatSeconds(performance.now() - startMs),
      brokersWithRecord: BROKERS.filter((id) => topic.storedKeyRanges(id).endsWith(label)),
    }
  }
  const endStall = async (): Promise<void> => {
    await stage.sleep(FOLLOWER_DISCONNECTED_MS)
    cluster.heal()
  }
  await sendRecordsWithKeys(careful, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  stage.narrate(
    `From now on the link to broker 3 stalls for about ${formatSeconds(FOLLOWER_DISCONNECTED_MS)} at each write. The rows show the moment of the acknowledgement.`,
  )

  const [synchronous] = await Promise.all([write(careful, '51'), endStall()])
  stage.narrate(
    `SYNCHRONOUS, acks=all: record 51 took ${synchronous.latencyText}. It is safe, but the slowest follower sets the pace.`,
  )

  const asynchronous = await write(client.producer({ acks: 1 }), '52')
  stage.narrate(
    `ASYNCHRONOUS, acks=1: record 52 took ${asynchronous.latencyText}. The leader waits for no follower, so its crash could lose the record.`,
  )
  await endStall()
  await stage.whenInSync()

  await client.admin.demoteReplica({ topic: topic.name, partition: 0, broker: 3 })
  await stage.whenInSync()
  stage.narrate('Broker 3 becomes an observer: it copies, but does not count.')
  const observed = await write(careful, '53')
  stage.narrate(
    `OBSERVER, acks=all: record 53 took ${observed.latencyText}. It is on two disks, and the slow broker delays no write.`,
  )
  await endStall()
  await stage.whenInSync()
  stage.narrate('The observer catches up in its own time.')
  return [
    {
      claim: 'Synchronous: the acknowledgement waited for all three copies.',
      actual: synchronous.brokersWithRecord,
      expected: [1, 2, 3],
    },
    {
      claim: 'Asynchronous: it came before the slow follower had the record.',
      actual: asynchronous.brokersWithRecord.includes(3),
      expected: false,
    },
    {
      claim: 'Observer: it came with two copies, and without the slow one.',
      actual: observed.brokersWithRecord,
      expected: [1, 2],
    },
  ]
}

/** The producer writes at least this many records between two admin operations of the demo. */
const RECORDS_BETWEEN_ADMIN_CALLS = 10
const WRITE_INTERVAL_MS = 10

/** Moves a partition's leadership away and back while a producer writes. */
export const manualFailoverScenario: DemoScenario = {
  name: 'manual-failover',
  summary: 'An operator moves the leadership for maintenance, while writes go on.',
  run: runManualFailover,
  manualSteps: {
    purpose: 'move a leadership twice, and read the history of the partition.',
    commands: [
      'vltava partition elect manual-failover --to 2 && vltava partition elect manual-failover --to 1',
      'vltava explain manual-failover/0',
    ],
  },
}

interface WriterState {
  acknowledgedCount: number
  slowestWriteMs: number
  shouldStop: boolean
}

async function runManualFailover(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const writer: WriterState = { acknowledgedCount: 0, slowestWriteMs: 0, shouldStop: false }
  const writing = mayBeUnawaited(keepWriting(stage, topic.name, writer))
  const moreWrites = (): Promise<void> => {
    const wanted = writer.acknowledgedCount + RECORDS_BETWEEN_ADMIN_CALLS
    return Promise.race([writing, stage.waitUntil('writes go on', () => writer.acknowledgedCount >= wanted)])
  }
  const elect = async (replica: number): Promise<LeaderElected> => {
    const [elected] = await stage.client.admin.electLeaders({
      topic: topic.name,
      election: { kind: 'replica', replica },
    })
    await moreWrites()
    return elected!
  }
  await moreWrites()
  stage.narrate('A producer writes all the time. Broker 1 needs maintenance.')

  const away = await elect(2)
  stage.narrate(
    `The operator elects broker ${away.leader}. It is in sync, so it has every acknowledged record, and no timeout has to pass.`,
  )
  await stage.takeDown(1, 'stop')
  await moreWrites()
  stage.narrate('Broker 1 stops. Writes go on with two copies.')

  // The network partition keeps broker 1 out of the ISR until the demo has tried to elect it.
  stage.cluster.partition([1], [2])
  await stage.restart(1)
  await stage.cluster.whenReady()
  const early = await elect(1)
  stage.narrate(
    `Broker 1 runs again, but has no link to the leader yet. The operator elects it too early, which would lose records. The controller answers ${early.error?.code ?? 'yes'}.`,
  )
  stage.cluster.heal()
  await stage.waitUntil('broker 1 is in sync', () => topic.firstPartition.isr.includes(1))
  stage.narrate('Broker 1 gets its link and catches up.')
  const back = await elect(1)
  writer.shouldStop = true
  await writing
  await stage.whenInSync()
  stage.narrate(
    `The operator tries again, and broker ${back.leader} leads. The slowest of ${formatCount(writer.acknowledgedCount)} writes took ${formatSeconds(writer.slowestWriteMs)}.`,
  )
  const all = `1-${writer.acknowledgedCount}`
  return [
    {
      claim: 'The leadership moved to broker 2 and back on command.',
      actual: [away.leader, back.leader],
      expected: [2, 1],
    },
    {
      claim: 'A broker that lacked records was refused.',
      actual: early.error?.code ?? null,
      expected: 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    },
    {
      claim: 'No write failed, and every broker has each record once, in order.',
      actual: topic.keyRangesPerBroker,
      expected: [all, all, all],
    },
  ]
}

async function keepWriting(stage: DemoScenarioCluster, topic: string, writer: WriterState): Promise<void> {
  const producer = stage.client.producer()
  while (!writer.shouldStop) {
    const startMs = performance.now()
    await sendRecordsWithKeys(producer, topic, [String(writer.acknowledgedCount + 1)]).done
    writer.slowestWriteMs = Math.max(writer.slowestWriteMs, performance.now() - startMs)
    writer.acknowledgedCount++
    await stage.sleep(WRITE_INTERVAL_MS)
  }
}
