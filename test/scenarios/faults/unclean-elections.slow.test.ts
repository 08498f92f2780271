// No replica is known to be complete. Whoever orders the election, the most recent log wins, and every remedy fits the cause.
import { Readable } from 'node:stream'
import { afterEach, describe, expect, it } from 'vitest'
import { UsageError } from '../../../src/cli/terminal/terminal.ts'
import { electUncleanly } from '../../../src/cli/topics/unclean-election.ts'
import type { Client } from '../../../src/client/client.ts'
import { batchSizeOf } from '../../../src/formats/record/batch-format.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { startCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { capture } from '../../cli/capture.ts'
import { waitingOn } from '../../support/cluster-wait.ts'
import { readAll, send, TOPIC, WITHOUT_JOURNAL } from '../text-topic.ts'

const TEXTS = Array.from({ length: 6 }, (_, i) => `record ${i}`)
const ALL = { topic: null, partitions: null, replica: null, yes: false, json: false }

describe('REP-30: a partition without a complete replica', () => {
  let cluster: TestCluster
  let client: Client
  /** In replica order. The first two have the same logs until `first` stops. */
  let first: NodeId
  let second: NodeId
  afterEach(async () => {
    await cluster.stop()
  })

  const until = waitingOn(() => cluster, { despiteErrors: true })
  const partition = async () => (await client.admin.describeTopic(TOPIC)).partitions[0]!
  const untilOffline = () => until('no leader', async () => (await partition()).leader === null)
  const problem = async () =>
    (await client.admin.cluster.health()).problems.find(({ code }) => code === 'partitions-offline')

  async function start(configs: Readonly<Record<string, string>>): Promise<void> {
    // Two replicas on five brokers, so that the quorum stands while both are down.
    const settings = {
      ...WITHOUT_JOURNAL,
      'replica.high.watermark.checkpoint.interval.ms': 86_400_000,
      'unclean.leader.election.wait.ms': 1_500,
    }
    cluster = await startCluster({ seed: 3, brokers: 5, settings })
    client = cluster.client()
    const all = { 'min.insync.replicas': '1', ...configs }
    await client.admin.createTopic({ name: TOPIC, replicationFactor: 2, configs: all })
    ;[first, second] = (await partition()).replicas as [NodeId, NodeId]
  }

  async function stopFirst(): Promise<void> {
    await cluster.kill(first)
    await until('one is in sync', async () => (await partition()).isr.join() === `${second}`)
  }

  /** Leaves two records on the first replica and all on the second, and neither eligible once it is back. */
  async function crashBoth(configs: Readonly<Record<string, string>> = {}): Promise<void> {
    await start({ 'flush.messages': '1000', ...configs })
    for (const text of TEXTS.slice(0, 2)) await send(client, [text])
    await stopFirst()
    for (const text of TEXTS.slice(2)) await send(client, [text])
    await cluster.kill(second)
    await untilOffline()
  }

  async function restart(...ids: readonly NodeId[]): Promise<void> {
    for (const id of ids) await cluster.restart(id)
    await cluster.whenReady()
  }

  async function expectAllRecords(): Promise<void> {
    await until('both are in sync', async () => (await partition()).isr.length === 2)
    expect(await readAll(client)).toEqual(TEXTS)
  }

  it('the remedy follows the cause, and the command elects the longest log after a confirmation', async () => {
    await crashBoth()
    await restart(first)
    expect(await problem()).toMatchObject({ advice: expect.stringContaining(`Start broker ${second},`) })
    const early = await client.admin.planUncleanElections()
    const preview = await capture((terminal) =>
      electUncleanly(client.admin, ALL, terminal).catch((error: Error) => {
        expect(error.message).toContain('add --yes')
        return 2
      }),
    )
    expect(preview.code).toBe(2)
    expect(preview.text).toMatch(/unknown +unknown +loss unknown \(down; has every acknowledged record\)/)
    expect(preview.text).not.toContain('no replica has a record')

    await restart(second)
    expect(await client.admin.electUncleanLeaders(early)).toMatchObject([
      { leader: null, error: { message: expect.stringContaining('has reported 4 records') } },
    ])
    expect(await problem()).toMatchObject({ command: 'vltava partition elect --all --unclean' })
    await expect(client.admin.listOffsets({ topic: TOPIC, timeoutMs: 500 })).rejects.toThrow(
      /none is known to be complete.*vltava partition elect t --partition 0 --unclean/,
    )
    const [named] = await client.admin.electLeaders({
      topic: TOPIC,
      election: { kind: 'unclean', replica: first },
    })
    expect(named!.error?.message).toContain('lacks the last 4 records')
    expect(named!.error?.message).toContain(`vltava partition elect t --partition 0 --unclean --to ${first}`)

    const answering = (answer: string) => ({
      isInputTty: true,
      isErrorTty: true,
      stdin: Readable.from([answer]),
    })
    const declined = await capture(
      (terminal) => electUncleanly(client.admin, { ...ALL, replica: first }, terminal).catch(() => 1),
      answering('no\n'),
    )
    expect(declined.text).toContain('loses 4 records, offsets 2 to 5')
    expect(await partition()).toMatchObject({ leader: null })
    const confirmed = await capture(
      (terminal) => electUncleanly(client.admin, ALL, terminal),
      answering('yes\n'),
    )
    expect(confirmed).toMatchObject({ code: 0, text: expect.stringContaining(`broker ${second} leads`) })
    await expectAllRecords()
  })

  it('the command with a topic, as in scripts -> never asks, needs --yes, and reports every partition', async () => {
    await crashBoth()
    await restart(first, second)
    await client.admin.createPartitions(TOPIC, 2)
    const run = (options: Partial<typeof ALL>) =>
      capture((terminal) => electUncleanly(client.admin, { ...ALL, ...options, topic: TOPIC }, terminal), {
        isInputTty: true,
        isErrorTty: true,
        stdin: Readable.from(['yes\n']),
      })
    await expect(run({})).rejects.toThrow(UsageError)
    expect(await run({ yes: true })).toEqual({
      code: 1,
      text: expect.stringMatching(
        /^Partition 0: broker \d leads, elected uncleanly\.\nPartition 1: .* leads; /m,
      ),
    })
    await expect(run({})).rejects.toThrow(UsageError)
    await expectAllRecords()
  })

  it('electLeaders without a replica -> the longest log, although the first replica is empty', async () => {
    await crashBoth()
    cluster.replaceDisk(first)
    await restart(second)
    await cluster.restart(first)
    await until('an election', async () => {
      const [result] = await client.admin.electLeaders({
        topic: TOPIC,
        election: { kind: 'unclean', replica: null },
      })
      return result!.leader !== null
    })
    await expectAllRecords()
  })

  it('unclean.leader.election.enable, and the shorter log returns first -> waits for the longer one', async () => {
    await crashBoth({ 'unclean.leader.election.enable': 'true' })
    await restart(first)
    await restart(second)
    await expectAllRecords()
  })

  it('unclean.leader.election.enable is turned on, and the longer log stays away -> the shorter one leads', async () => {
    await crashBoth()
    await restart(first)
    await client.admin.alterConfigs({ topic: TOPIC, set: { 'unclean.leader.election.enable': 'true' } })
    await until('a leader', async () => (await partition()).leader === first)
    expect(await readAll(client)).toEqual(TEXTS.slice(0, 2))
  })

  it('recovery cuts the last batch from the only eligible log -> the replica that still has it leads', async () => {
    await start({})
    for (const text of TEXTS) await send(client, [text])
    await stopFirst()
    await cluster.kill(second)
    await untilOffline()
    const path = `/data/topics/${(await client.admin.describeTopic(TOPIC)).id}/0/${'0'.repeat(20)}.log`
    const disk = cluster.fileSystem(second) as MemoryFileSystem
    const bytes = disk.peek(path)!
    disk.flip(path, bytes.length - batchSizeOf(bytes, 0) + 64, 1)
    await restart(second)
    await restart(first)
    await expectAllRecords()
  })
})
