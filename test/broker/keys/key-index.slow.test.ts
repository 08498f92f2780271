// The key index in a whole cluster. The smallest budget makes the brokers write and merge runs.
import { describe, expect, it } from 'vitest'
import { handleAppend } from '../../../src/broker/keys/append-flow.ts'
import { json } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { start } from './indexed-topic.ts'

describe('KEY-02: a write arrives while the lookup waits for a file', () => {
  it.each([
    ['a plain record', false],
    ['a plain record', true],
    ['a timer', false],
    ['a timer', true],
  ])('%s, and the tail becomes a run: %s -> a conflict', async (writer, flushes) => {
    const { stage, run, topic, log, fill, indexOn } = await start({ nodes: 1 })
    const [leader] = log.leaders
    const { version } = await run(topic.append('ada', ['first']))
    await fill()
    await stage.pass(2_000)
    let isHeld = false
    leader!.disk.extraDelayMs = (kind) => {
      if (kind !== 'read' || isHeld) return 0
      isHeld = true
      return 4_000
    }
    const appending = topic.append('ada', ['stale'], { ifVersion: version }).catch((error) => error)
    await stage.until(() => isHeld)
    const other = stage.newClient().topic('t', { value: json() })
    await run(other.send('between', { key: 'ada', delay: writer === 'a timer' ? '10ms' : undefined }))
    await stage.pass(1_500)
    if (flushes) await fill()
    const error = await run(appending)
    const current = (await run(topic.get('ada')))!
    expect(current.value).toBe('between')
    expect(error).toMatchObject({ code: 'CONDITION_FAILED', definite: true, currentVersion: current.version })
    expect(indexOn(leader!).tail.startOffset > current.offset).toBe(flushes)
  })
})

describe('an indexed topic', () => {
  it('an update is repeated after it has used up the balance -> its first receipt, not the refusal', async () => {
    const { run, topic } = await start({ nodes: 1 })
    const spend = (id: string) =>
      run(
        topic.update(
          'ada',
          (balance) => {
            if (balance !== null) throw new Error('Insufficient funds')
            return 20
          },
          { id },
        ),
      )
    const first = await spend('one')
    expect(await spend('one')).toMatchObject({ value: 20, version: first.version, duplicate: true })
    await expect(spend('two')).rejects.toThrow('Insufficient funds')
    expect((await run(topic.get('ada')))!.version).toBe(first.version)
  })

  it('an item is written, but not committed in time -> its outcome is unknown, and that of its repeat is a refusal', async () => {
    const { stage, run, topic, log } = await start()
    await run(topic.append('other', [0]))
    const followers = stage.nodes.filter((node) => node !== log.leaders[0])
    for (const node of followers) node.pause()
    const { registry, counters, keys, responseBudget, environment } = log.leaders[0]!.server!.broker!
    const key = Uint8Array.of(97)
    const builder = new BatchBuilder({ cpu: environment.cpu, maxBytes: 1_000 })
    builder.tryAppend({
      key,
      value: Uint8Array.of(49),
      timestampMs: 0,
      headers: [{ key: 'vltava-id', value: key }],
    })
    const batch = builder.build()
    const item = {
      key,
      batchBytes: batch.length,
      isIdGenerated: false,
      condition: 'none',
      expectedOffset: 0,
      expectedEpoch: -1,
    } as const
    const items = [item, item, { ...item, key: Uint8Array.of(98) }]
    const request = {
      timeoutMs: 100,
      partitions: [{ topicId: log.id, partition: 0, currentLeaderEpoch: -1, items }],
    }
    const { partitions } = await run(
      handleAppend(
        { ...keys, registry, counters, environment, budget: responseBudget } as never,
        request,
        Buffer.concat([batch, batch, batch]),
      ),
    )
    expect(partitions[0]!.items.map(({ outcome, error }) => `${outcome}: ${error?.detail}`)).toEqual([
      expect.stringMatching(/^unknown: Not committed in time/),
      expect.stringMatching(/^refused: Not committed in time/),
      expect.stringMatching(/^refused: An item has a record with another key/),
    ])
    for (const node of followers) node.resume()
    await stage.pass(100)
    expect(await run(topic.get('a'))).toMatchObject({ value: 1, offset: 1 })
  })

  it('a raw send with an id among its options -> refused, because nothing would check it', async () => {
    const { run, client } = await start({ nodes: 1 })
    const options = { id: 'job-1', signal: new AbortController().signal }
    await expect(run(client.producer().send({ topic: 't', value: '1' }, options))).rejects.toThrow(
      'no option "id"',
    )
  })

  it('KEY-07: an unclean election loses indexed records -> their versions and ids are void on every replica', async () => {
    const configs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' }
    const { stage, run, client, topic, log, fill, indexOn } = await start({ nodes: 6, configs })
    await run(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [4, 5, 6] }]))
    await stage.until(() => log.image.reassignment === null && log.leaders[0]?.id === log.image.leader)
    const old = log.leaders[0]!
    const others = stage.nodes.filter((node) => node.id > 3 && node !== old)
    for (const node of others) node.kill()
    const lost = await run(topic.append('ada', ['lost'], { id: 'one' }))
    await fill()
    await stage.until(() => indexOn(old).runs.length > 0)
    old.kill()
    for (const node of others) node.start()
    await stage.until(() => log.leaders.length > 0, 120_000)
    expect(await run(topic.append('ada', ['new'], { id: 'one' }))).toMatchObject({
      offset: lost.offset,
      duplicate: false,
    })
    await expect(run(topic.append('ada', [1], { ifVersion: lost.version }))).rejects.toMatchObject({
      code: 'TOKEN_TRUNCATED',
    })
    await run(
      topic.append(
        'bob',
        Array.from({ length: 300 }, (_, i) => i),
      ),
    )
    old.start()
    await log.untilFull()
    const found = await run(
      Promise.all(['ada', 'bob', 'k1'].map((key) => topic.get(key, { readFrom: old.id }))),
    )
    expect(found).toMatchObject([{ value: 'new' }, { value: 299 }, null])
  })

  it('keyIndex without a retention -> no key expires', async () => {
    const { run, client } = await start({ nodes: 1 })
    const retentions = []
    for (const [i, options] of [{}, { retention: '1s' as const }, { queue: true }].entries()) {
      await run(client.topic(`t${i}`, { value: json() }).create({ keyIndex: true, ...options }))
      const configs = await run(client.admin.describeConfigs(`t${i}`))
      retentions.push(configs.find(({ name }) => name === 'retention.ms')!.value)
    }
    expect(retentions).toEqual(['-1', '1000', '-1'])
  })

  it('KEY-06: a full disk fails an item for which its duplicate waits -> stored once, later', async () => {
    const { stage, run, topic, log } = await start({ nodes: 1 })
    const { disk } = log.leaders[0]!
    await run(topic.append('other', [0]))
    disk.faults = { ...HEALTHY_DISK, isFullForSegmentWrites: true }
    // Too large for the journal, which is preallocated.
    const value = 'x'.repeat(400_000)
    const sending = Promise.all(
      [value, 'repeat'].map((one) => topic.send(one, { key: 'ada', id: 'one', timeout: '1m' })),
    )
    await stage.pass(1_000)
    expect(await run(topic.get('ada'))).toBeNull()
    disk.faults = HEALTHY_DISK
    expect(await run(sending)).toMatchObject([
      { offset: 1, duplicate: false },
      { offset: 1, duplicate: true },
    ])
    expect((await run(topic.get('ada')))!.value).toBe(value)
  })

  it('a replaced disk, then a reassignment -> each replica serves the keys, and the new leader knows ids and versions', async () => {
    const { stage, run, client, topic, log, fill } = await start({ nodes: 4 })
    const first = await run(topic.append('ada', [1, 2], { id: 'one' }))
    const after = (await fill(500)).at(-1)!.token
    const wiped = log.leaders[0]!
    wiped.kill()
    wiped.wipeDisk()
    await stage.pass(10_000)
    wiped.start()
    await log.untilFull()
    for (const readFrom of log.image.replicas)
      expect(await run(topic.get('ada', { readFrom, after }))).toMatchObject({
        value: 2,
        version: first.version,
      })
    const spare = stage.nodes.find(({ id }) => !log.image.replicas.includes(id))!
    const replicas = [spare.id, ...log.image.replicas.filter((id) => id !== wiped.id)]
    await stage.until(() => log.leaders[0] === wiped)
    await run(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas }]))
    await stage.until(() => log.leaders[0] === spare && log.replicaOn(wiped) === null)
    expect(await run(topic.append('ada', [9], { id: 'one' }))).toMatchObject({ ...first, duplicate: true })
    expect((await run(topic.append('ada', [3], { ifVersion: first.version }))).offset).toBe(502)
    expect(wiped.server!.broker!.featureMemory.key_indexes!.usedBytes).toBe(0)
  })

  it('compressed batches, and values beyond one response -> each key gets its own record', async () => {
    const { run, client, topic } = await start({ nodes: 1 })
    const compressed = client.topic('t', {
      value: json(),
      producer: client.producer({ compression: 'gzip' }),
    })
    const records = Array.from({ length: 12 }, (_, i) => ({
      key: `k${i}`,
      value: String(i).repeat(i * 10_000),
    }))
    await run(compressed.sendAll(records))
    expect(await run(Promise.all(records.map(({ key }) => topic.get(key))))).toMatchObject(records)
  })

  it('KEY-10: the index must be rebuilt from a corrupt log -> an error and a health problem, never "absent"', async () => {
    const { stage, run, topic, log, fill, indexOn } = await start({
      nodes: 1,
      configs: { 'segment.bytes': '16384' },
    })
    const node = log.leaders[0]!
    await run(topic.append('ada', [1]))
    for (let round = 0; round < 3; round++) await fill(100, 'x'.repeat(100))
    await stage.pass(2_000)
    const { runs, context } = indexOn(node)
    node.stop()
    await stage.until(() => node.currentIncarnation === null)
    for (const path of [runs[0]!.path, `${context.directory}/${'0'.repeat(20)}.log`])
      expect(node.disk.fileSystem.flip(path, 68, 1)).toBe(true)
    node.start()
    await stage.untilAllReady()
    const refusal = { code: 'KEY_INDEX_LOADING', message: expect.stringContaining('CORRUPT_MESSAGE') }
    await expect(run(topic.get('ada', { timeout: '5s' }))).rejects.toMatchObject(refusal)
    await expect(run(topic.append('ada', [2], { ifVersion: null, timeout: '5s' }))).rejects.toMatchObject(
      refusal,
    )
    expect(node.server!.broker!.featureProblems).toContainEqual(
      expect.objectContaining({ code: 'key-index-stalled', topics: ['t'] }),
    )
  })
})
