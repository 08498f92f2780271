// The steps that every client goes through. The native client judges each, since many tools hide their errors.
import assert from 'node:assert/strict'
import { until } from '../../benchmarks/until.ts'
import { listGroupsApi } from '../../src/formats/kafka-wire/apis/groups.ts'
import {
  batchSizeOf,
  COMPRESSION_TYPES,
  compressionOf,
  HEADER_BYTES,
  nextOffsetOf,
} from '../../src/formats/record/batch-format.ts'
import { forEachBatch } from '../../src/formats/record/batch-reader.ts'
import { OFFSETS_TOPIC } from '../../src/model/group-names.ts'
import { logBytes } from '../end-to-end/command.ts'
import { STEP_WAIT } from '../end-to-end/numbered-stream.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import type { Driver, GroupProtocol, KafkaClient } from './driver.ts'
import { checkSame, keyedRecords, NODE_CODECS, oddRecords, type TestRecord } from './records.ts'
import { PARTITIONS, type Testbed, TOPIC } from './testbed.ts'

const MEMBERS = 3

export const GROUP_STEPS: Readonly<Record<GroupProtocol, string>> = {
  classic: 'classic group',
  consumer: 'KIP-848 group',
}

export interface Run {
  readonly testbed: Testbed
  readonly client: KafkaClient
  readonly driver: Driver
}

export const groupOf = (protocol: GroupProtocol): string => `readers-${protocol}`

/** In their order; each builds on those before it. */
export function stepsOf(run: Run): Readonly<Record<string, () => Promise<void>>> {
  const { client, driver } = run
  return {
    create: () => create(run),
    produce: () => produce(run),
    ...Object.fromEntries(
      client.protocols.map((protocol) => [GROUP_STEPS[protocol], () => consume(run, protocol)]),
    ),
    [driver.reset ? 'reset' : 'resuming after a native reset']: () => reset(run),
    ...driver.more,
    ...(driver.delete && { delete: () => remove(run) }),
  }
}

function whenInSync(testbed: Testbed, topic: string): Promise<void> {
  return testbed.until(`${topic} has three replicas in sync`, async () =>
    (await testbed.admin.describeTopic(topic)).partitions.every(
      ({ isr, highWatermark }) => isr.length === 3 && highWatermark !== null,
    ),
  )
}

async function create({ testbed, driver }: Run): Promise<void> {
  await driver.create()
  await whenInSync(testbed, TOPIC)
  assert.equal((await testbed.admin.describeTopic(TOPIC)).partitions.length, PARTITIONS)
}

/** The native client must read each record once, and those of a key in their order. */
async function produce({ testbed, client, driver }: Run): Promise<void> {
  const { codecs = COMPRESSION_TYPES, cannotWrite = [], cannotRead = [] } = client
  const count = Math.ceil(testbed.records / codecs.length)
  const sent = codecs.map((codec) => [
    ...oddRecords([...cannotWrite, ...cannotRead]),
    ...keyedRecords(codec, count),
  ])
  for (const [i, codec] of codecs.entries()) await driver.produce(codec, sent[i]!)
  await testbed.read()
  const byKey = (records: readonly TestRecord[]): readonly TestRecord[] =>
    records
      .map((record) => (cannotWrite.includes('timestamps') ? { ...record, timestampMs: 0 } : record))
      .sort((a, b) => Number(`${a.key}` > `${b.key}`) - Number(`${a.key}` < `${b.key}`))
  const [found, expected] = [byKey(testbed.log.flat()), byKey(sent.flat())]
  for (let i = 0; i < Math.max(found.length, expected.length); i++) checkSame(found[i], expected[i])

  // librdkafka silently sends plain batches if it dislikes the advertised versions.
  const stored = new Set<string>()
  const { id: topicId, partitions } = await testbed.admin.describeTopic(TOPIC)
  for (const { partition, isr } of partitions) {
    const bytes = await until(
      'the segment has all records',
      async () => {
        const file = logBytes(testbed.cluster.node(isr[0]!).dataDir, { topicId, partition })
        let endOffset = 0
        for (
          let at = 0;
          at + HEADER_BYTES <= file.length && at + batchSizeOf(file, at) <= file.length;
          at += batchSizeOf(file, at)
        )
          endOffset = nextOffsetOf(file, at)
        return endOffset >= testbed.log[partition]!.length ? file : null
      },
      STEP_WAIT,
    )
    forEachBatch(bytes, (position) => stored.add(compressionOf(bytes, position)))
  }
  assert.deepEqual(stored, new Set(codecs))
}

/** Starts members, which must deliver the log from `from` on. Groups deliver at least once, so a record may repeat. */
export async function startMembers(
  { testbed, driver }: Run,
  { protocol, count, from }: { protocol: GroupProtocol; count: number; from: number },
): Promise<{ readonly active: Set<number>; readonly whenRead: () => Promise<void> }> {
  const seen = testbed.log.map(() => new Set<number>())
  const active = new Set<number>()
  for (let member = 0; member < count; member++) {
    await driver.join({
      group: groupOf(protocol),
      protocol,
      onRecord(record) {
        const { partition, offset } = record
        if (offset < from) throw new Error(`read offset ${offset}, though the position was ${from}`)
        checkSame(record, testbed.log[partition]?.[offset])
        seen[partition]!.add(offset)
        active.add(member)
      },
    })
  }
  const isRead = (): boolean =>
    seen.every(({ size }, partition) => size === testbed.log[partition]!.length - from)
  return { active, whenRead: () => testbed.until('the group has read every record', isRead) }
}

async function consume(run: Run, protocol: GroupProtocol): Promise<void> {
  const { testbed, client } = run
  const group = groupOf(protocol)
  for (const codec of NODE_CODECS)
    await testbed.write([...oddRecords(client.cannotRead), ...keyedRecords(codec, 60)], codec)
  const { active, whenRead } = await startMembers(run, { protocol, count: MEMBERS, from: 0 })
  const writeUntilAllRead = (when: string): Promise<void> =>
    testbed.until(`all members read ${when} the kill`, async () => {
      await testbed.write(keyedRecords(when, PARTITIONS))
      return active.size === MEMBERS
    })
  await writeUntilAllRead('before')
  if (client.catchesUpFirst === protocol) await whenCommitted(testbed, group)

  // The coordinator leads partitions of the topic too, so the members lose both.
  const { coordinator } = await testbed.admin.groups.describe(group)
  const inFlight = testbed.write(keyedRecords('during', 600))
  testbed.cluster.signal(coordinator, 'SIGKILL')
  await inFlight
  await whenRead()
  active.clear()
  await writeUntilAllRead('after')
  await whenRead()
  await checkProtocol(testbed, protocol)
  await leave(run, group)

  const down = testbed.cluster.nodes.filter((node) => !testbed.cluster.isRunning(node)).map(({ id }) => id)
  assert.deepEqual(down, [coordinator], 'a broker ended by itself')
  await testbed.startBrokers()
  for (const topic of [TOPIC, OFFSETS_TOPIC]) await whenInSync(testbed, topic)
}

/** A client may fall back to the classic protocol without a word. */
function checkProtocol(testbed: Testbed, protocol: GroupProtocol): Promise<void> {
  return testbed.until(`the group has the type ${protocol}`, async () => {
    const { coordinator } = await testbed.admin.groups.describe(groupOf(protocol))
    const socket = await KafkaSocket.open(testbed.kafkaAddress(coordinator))
    const { groups } = await socket.call(listGroupsApi, 5, {}).finally(() => socket.close())
    return groups.some(({ groupId, groupType }) => groupId === groupOf(protocol) && groupType === protocol)
  })
}

function whenPositioned(testbed: Testbed, group: string, offsets: readonly number[]): Promise<void> {
  return testbed.until(`the positions are ${offsets.join()}`, async () => {
    const { partitions } = await testbed.admin.groups.describe(group)
    return partitions.map(({ position }) => position).join() === offsets.join()
  })
}

function whenCommitted(testbed: Testbed, group: string): Promise<void> {
  const ends = testbed.log.map(({ length }) => length)
  return whenPositioned(testbed, group, ends)
}

async function leave({ testbed, driver }: Run, group: string): Promise<void> {
  await whenCommitted(testbed, group)
  await driver.leave()
  await testbed.until(
    'the group is empty',
    async () => (await testbed.admin.groups.describe(group)).members.length === 0,
  )
}

/** The new position lies among the last records, most often inside a batch. */
async function reset(run: Run): Promise<void> {
  const { testbed, client, driver } = run
  const protocol = client.protocols.at(-1)!
  const group = groupOf(protocol)
  const from = Math.min(...testbed.log.map(({ length }) => length)) - 50
  await (driver.reset?.(group, from) ?? testbed.admin.groups.reset({ group, to: from }))
  await whenPositioned(
    testbed,
    group,
    testbed.log.map(() => from),
  )
  await (await startMembers(run, { protocol, count: 1, from })).whenRead()
  await leave(run, group)
}

async function remove({ testbed, client, driver }: Run): Promise<void> {
  const groups = client.protocols.map(groupOf)
  await driver.delete!(groups)
  await testbed.until('the groups are gone', async () =>
    (await testbed.admin.groups.list()).every(({ group }) => !groups.includes(group)),
  )
  await testbed.until('the topic is gone', async () =>
    (await testbed.admin.listTopics()).every(({ name }) => name !== TOPIC),
  )
}
