import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { BatchRecompressor } from '../../../src/broker/requests/batch-compression.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { startStage } from '../../support/stage.ts'
import { keySamples } from './key-samples.ts'

const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`)
const STRAY = { key: 'stray', partition: (partitionForKey(Buffer.from('stray'), 3) + 1) % 3 }
const outcomeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    (error) => toVltavaError(error).code,
  )

async function start({ seed = 1, nodes = 1, configs = {} } = {}) {
  const settings = { 'transaction.state.log.num.partitions': 1 }
  const stage = await startStage({ seed, nodes, settings })
  const run = <T>(work: Promise<T>) => stage.done(work, 200_000)
  const client = stage.newClient()
  const topic = client.topic('t', { value: text() })
  await run(topic.create({ partitions: 3, configs }))
  await run(topic.sendAll([{ value: 'keyless' }, ...KEYS.map((key) => ({ key, value: key }))]))
  const addIndex = (timeoutMs = 60_000) =>
    client.admin.alterConfigs({ topic: 't', set: { 'key.index': 'true' }, timeoutMs })
  const get = (keys: readonly string[]) =>
    run(Promise.all(keys.map(async (key) => (await topic.get(key))?.value)))
  return { stage, run, client, admin: client.admin, topic, addIndex, get }
}

describe('adding the key index', () => {
  it('compressed and transactional records -> found, and a misplaced key is refused from then on', async () => {
    const { run, client, topic, addIndex, get } = await start({ configs: { 'compression.type': 'lz4' } })
    await run(
      client.transaction(async (tx) => {
        for (const key of KEYS) await topic.send(`${key}!`, { key, tx })
      }),
    )
    await expect(get(['k1'])).rejects.toThrow('--set key.index=true')
    await run(addIndex())
    expect(await get(KEYS)).toEqual(KEYS.map((key) => `${key}!`))
    expect(await run(outcomeOf(topic.send('1', STRAY)))).toBe('INVALID_RECORD')
  })

  it('a misplaced key -> refused wherever one looks; once it is deleted, a new request passes', async () => {
    const { run, admin, topic, addIndex, get } = await start()
    const { partition, offset } = await run(topic.send('1', STRAY))
    const reason = `offset ${offset} of partition ${partition} belongs in`
    await expect(run(addIndex())).rejects.toThrow(reason)
    await expect(get(['stray'])).rejects.toThrow(reason)
    expect((await run(admin.describeTopic('t'))).keyCheck).toEqual({
      isRefused: true,
      detail: expect.stringContaining(reason),
    })
    expect(JSON.stringify(await run(admin.cluster.health()))).toContain(reason)
    await run(topic.send('2', STRAY))
    await run(admin.deleteRecords({ topic: 't', partition, before: offset + 2 }))
    await run(addIndex())
    expect(await get(['stray'])).toEqual([undefined])
  })

  it('too few replicas -> the call and gets time out, and the check ends by itself after a restart', async () => {
    const { stage, run, topic, addIndex, get } = await start({
      nodes: 3,
      configs: { 'min.insync.replicas': '3' },
    })
    stage.node(3).kill()
    await stage.pass(10_000)
    expect(await run(outcomeOf(addIndex(3_000)))).toBe('KEY_INDEX_LOADING')
    expect(await run(outcomeOf(topic.get('k1', { timeout: '1s' })))).toBe('KEY_INDEX_LOADING')
    const partitionsLeft = () => keySamples(stage.node(1), 'vltava_key_check_partitions_left')
    expect(await partitionsLeft()).toEqual([{ labels: { topic: 't' }, value: 3 }])
    // The first pass is over, so the leaders enforce the partitions already.
    const producer = stage.newClient().producer({ acks: 1 })
    expect(await run(outcomeOf(producer.send({ topic: 't', value: '1', ...STRAY })))).toBe('INVALID_RECORD')
    for (const id of [1, 2]) stage.node(id).kill()
    for (const node of stage.nodes) node.start()
    expect(await get(KEYS)).toEqual(KEYS)
    await stage.untilAllReady()
    expect(await partitionsLeft()).toEqual([])
  })

  it('a misplaced key is being compressed during the whole check -> it is refused', async () => {
    const { stage, run, topic, addIndex } = await start({ configs: { 'compression.type': 'gzip' } })
    const compressed = deferred<void>()
    const spy = vi.spyOn(BatchRecompressor.prototype, 'recompress').mockImplementationOnce(function (
      this: BatchRecompressor,
      ...args
    ) {
      const converted = this.recompress(...args)
      return compressed.promise.then(() => converted)
    })
    onTestFinished(() => spy.mockRestore())
    const sending = outcomeOf(topic.send('1', STRAY))
    await stage.until(() => spy.mock.calls.length > 0)
    await run(addIndex())
    compressed.resolve()
    expect(await run(sending)).toBe('INVALID_RECORD')
  })

  it('writers, a misplaced key and a crash at random times -> the index has every record, or is refused', async () => {
    const outcomes = new Set<string>()
    for (let seed = 1; seed <= 16; seed++) {
      const { stage, run, topic, addIndex, get } = await start({ seed, nodes: 3 })
      const random = seededRandom(seed)
      const [strayAt, crashAt] = [random.below(30), random.below(45)]
      const victim = stage.node(1 + random.below(3))
      const other = stage.newClient().topic('t', { value: text() })
      const adding = outcomeOf(addIndex())
      const keys = Array.from({ length: 45 }, (_, i) => `new${i}`)
      const sends: Promise<unknown>[] = []
      for (const [i, key] of keys.entries()) {
        sends.push(topic.send(key, { key }))
        if (i === strayAt) sends.push(outcomeOf(other.send('1', STRAY)))
        if (i === crashAt) victim.losePower()
        await stage.pass(1)
      }
      victim.start()
      const [outcome] = await run(Promise.all([adding, ...sends]))
      outcomes.add(outcome)
      if (outcome !== 'ok') continue
      expect(await get([...KEYS, ...keys]), `seed ${seed}`).toEqual([...KEYS, ...keys])
      const expectNoStray = async (): Promise<void> => {
        for await (const { key } of topic.records({ follow: false }))
          expect(key, `seed ${seed}`).not.toBe('stray')
      }
      await run(expectNoStray())
    }
    expect([...outcomes].sort()).toEqual(['INVALID_CONFIG', 'ok'])
  }, 120_000)
})
