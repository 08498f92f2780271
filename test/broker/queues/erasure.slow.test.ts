import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { JobInspector } from '../../../src/broker/queues/job-inspector.ts'
import { PermanentError, text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { LogCompaction } from '../../../src/io/storage/partition-log/log-compaction.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { filesContaining } from '../../io/storage/file-search.ts'

async function start({ brokers = 1, ...options } = {}) {
  const cluster = await startCluster({ brokers, settings: { 'log.segment.delete.delay.ms': 0 } })
  onTestFinished(() => cluster.stop())
  const client = cluster.client({ log: null })
  const jobs = client.topic('jobs', { value: text() })
  await jobs.create({ partitions: 1, queue: true, keyIndex: true, ...options })
  const filesWith = (value: string) =>
    Array.from({ length: brokers }, (_, i) =>
      filesContaining(cluster.fileSystem(i + 1) as MemoryFileSystem, '/data', [value]),
    ).flat()
  const places = async () =>
    (await jobs.erasureStatus('ada'))!.pending.map(({ topic, reason }) => [topic, reason])
  /** Each job fails once, with an error that quotes it. The worker is gone afterwards. */
  const failFirstAttempts = async () => {
    const worker = jobs.work('q', ({ value, attempt }) => {
      if (attempt === 1) throw new Error(`the mailbox of ${value} is full`)
    })
    await worker.ready()
    await jobs.sendAll(['ada', 'bob'].map((key) => ({ key, id: 'job', value: `${key}@example.com` })))
    await cluster.advanceTime('1m')
    await worker.close()
  }
  return { cluster, client, jobs, filesWith, places, failFirstAttempts }
}

describe('a queue of a topic with erasures', () => {
  it.each([
    { orderByKey: false, compression: 'none' },
    { orderByKey: true, compression: 'lz4' },
  ] as const)(
    '%o -> skips the erased records of a batch, and delivers later ones of the key',
    async (row) => {
      const { cluster, client, jobs } = await start()
      const producer = client.producer({ compression: row.compression })
      const keys = ['ada', 'bob', undefined, 'ada', 'ada', 'cy', 'ada']
      await client
        .topic('jobs', { value: text(), producer })
        .sendAll(keys.map((key, i) => ({ key, value: `${i}` })))
      const started: string[] = []
      // It leaves the batch in the leader's cache.
      await jobs.work('q', ({ value }) => started.push(value), { limit: 1, orderByKey: row.orderByKey }).done
      await jobs.erase('ada')
      await jobs.send('new', { key: 'ada' })
      const listed = await client.admin.queues.jobs('q', { state: 'waiting' })
      expect(listed.jobs.map(({ offset }) => offset)).toEqual([1, 2, 5, 7, 8])
      await jobs.work('q', ({ value }) => started.push(value), { orderByKey: row.orderByKey }).ready()
      await cluster.whenIdle()
      expect(started.toSorted()).toEqual(['0', '1', '2', '5', 'new'])
    },
  )

  it.each([
    { tombstones: false, expected: ['job'] },
    { tombstones: true, expected: [null, null] },
  ])('with a rate limit and tombstones: $tombstones -> only what the handler gets counts', async (row) => {
    const { cluster, client, jobs } = await start()
    for (let i = 0; i < 20; i++) await jobs.erase(`user-${i}`)
    await jobs.send('job', { key: 'bob' })
    const started: unknown[] = []
    const topic = client.topic('jobs', { value: text(), tombstones: row.tombstones as true })
    await topic.work('q', ({ value }) => started.push(value), { rateLimit: { max: 1, per: '1h' } }).ready()
    await cluster.advanceTime('90m')
    expect(started).toEqual(row.expected)
  })

  it.each([
    { brokers: 3, retention: undefined },
    { brokers: 1, retention: '1h' },
  ] as const)('without a worker, %o -> the error of the erased job leaves every file', async (row) => {
    const { cluster, jobs, filesWith, failFirstAttempts } = await start(row)
    await failFirstAttempts()
    await cluster.advanceTime('2h')
    const { offset } = await jobs.erase('ada')
    await cluster.advanceTime('1d')
    // The journal is wiped in real time, or by the status.
    expect(filesWith('ada@example.com').filter((path) => path !== '/data/journal')).toEqual([])
    expect(await jobs.erasureStatus('ada', { offset })).toMatchObject({ complete: true })
    expect(filesWith('ada@example.com')).toEqual([])
    if (row.retention !== undefined) return
    const { lastError } = await jobs.job({ queue: 'q', key: 'bob', id: 'job' }).status()
    expect(lastError).toContain('bob@example.com')
  })
})

describe('erasureStatus', () => {
  it('an error that no leader has removed yet -> it is removed now, and the status names the offsets topic', async () => {
    const { cluster, jobs, filesWith, places, failFirstAttempts } = await start()
    await failFirstAttempts()
    const scan = vi.spyOn(JobInspector.prototype, 'scan').mockRejectedValue(new VltavaError('SERVER_BUSY'))
    onTestFinished(() => scan.mockRestore())
    await jobs.erase('ada')
    await cluster.advanceTime('1d')
    expect(await places()).toEqual([['__consumer_offsets', 'unreachable']])
    scan.mockRestore()
    expect(await places()).toEqual([['__consumer_offsets', 'scheduled']])
    expect(filesWith('ada@example.com')).not.toEqual([])
    await cluster.advanceTime('1d')
    expect([await places(), filesWith('ada@example.com')]).toEqual([[], []])
  })

  it('a dead letter -> names its topic until the letter is gone', async () => {
    const { cluster, jobs, places } = await start()
    await jobs.work('q', () => Promise.reject(new PermanentError('no'))).ready()
    await jobs.send('secret', { key: 'ada' })
    await cluster.whenIdle()
    const findCopies = vi.spyOn(LogCompaction.prototype, 'erase').mockResolvedValue(null)
    onTestFinished(() => findCopies.mockRestore())
    await jobs.erase('ada')
    expect(await places()).toContainEqual(['dlq.jobs.q', 'scheduled'])
    findCopies.mockRestore()
    await cluster.advanceTime('1d')
    expect(await places()).toEqual([])
  })

  it('a result arrives after the erasure of its job -> the status waits until it is removed', async () => {
    const { cluster, client, jobs, places, filesWith } = await start()
    const results = client.topic('results', { value: text() })
    await results.create({ keyIndex: true })
    const keys: string[] = []
    for (const key of ['ada', 'bob'])
      keys.push(await jobs.resultKey(await jobs.send('v', { key }), { queue: 'q' }))
    await jobs.erase('ada')
    await cluster.advanceTime('1d')
    const remove = vi.spyOn(LogCompaction.prototype, 'remove').mockResolvedValue(null)
    onTestFinished(() => remove.mockRestore())
    // These results lack the key of their job, like those of release 0.6.0.
    const options = { id: 'result', headers: { 'vltava-job': 'result' } }
    await results.append(keys[0]!, ['secret'], options)
    await results.append(keys[1]!, ['kept'], options)
    const ofEarlierTopic = keys[0]!.replace(/[\w-]+(?=\/\d+$)/, 'other-id')
    await results.append(ofEarlierTopic, ['kept'], options)
    expect(await places()).toEqual([['results', 'scheduled']])
    remove.mockRestore()
    await cluster.advanceTime('1d')
    expect([await places(), filesWith('secret')]).toEqual([[], []])
    for (const key of [keys[1]!, ofEarlierTopic])
      expect(await results.get(key)).toMatchObject({ value: 'kept' })
  })

  it('progress under the erased key does not name its job -> names its topic until the key is erased there', async () => {
    const { cluster, client, jobs, places } = await start()
    const [results, accounts] = ['results', 'accounts'].map((name) => client.topic(name, { value: text() }))
    for (const topic of [results!, accounts!]) await topic.create({ keyIndex: true })
    await accounts!.append('ada', ['not derived from a job'])
    await jobs.send('secret', { key: 'ada', id: 'job' })
    await results!.append('ada', ['half'], { headers: { 'vltava-job': 'progress', 'vltava-job-id': 'job' } })
    await jobs.erase('ada')
    await cluster.advanceTime('1d')
    expect(await places()).toEqual([['results', 'other-file']])
    await results!.erase('ada')
    expect(await places()).toEqual([['results', 'scheduled']])
    await cluster.advanceTime('1d')
    expect(await places()).toEqual([])
  })
})
