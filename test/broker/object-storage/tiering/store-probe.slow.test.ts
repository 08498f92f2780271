import { expect, onTestFinished, test } from 'vitest'
import { text } from '../../../../src/client/node.ts'
import { MemoryBuckets } from '../../../../src/io/object-storage/store/memory-store.ts'
import { STORE_OPERATIONS } from '../../../../src/io/object-storage/store/object-store.ts'
import { Stage } from '../../../support/stage.ts'

const STORE = 'memory://store'
const OTHER = 'memory://other'
const CLAIM = expect.stringContaining('/owner/')

function setUp(nodes: number, seed = 1) {
  const buckets = new MemoryBuckets()
  const stage = new Stage({ seed, nodes, buckets })
  onTestFinished(() => expect(stage.logged).toEqual([]))
  const broker = (id: number) => stage.node(id).server!.broker!
  const probe = (id: number) => broker(id).remote.probe
  const probes = () => stage.cluster.runningNodes().map(({ id }) => probe(id))
  /** Starts or restarts the nodes, each with its URL. */
  const start = async (urls: Readonly<Record<number, string | null>>): Promise<void> => {
    const started = Object.keys(urls).map((id) => stage.node(Number(id)))
    for (const node of started) {
      node.kill()
      node.settings = urls[node.id] === null ? {} : { 'remote.storage.url': urls[node.id]! }
      node.start()
    }
    await stage.until(() => started.every((node) => node.isReady))
    await stage.pass(500)
  }
  const untilReady = () => stage.until(() => probes().every(({ problem }) => problem === null), 300_000)
  const createTieredTopic = () =>
    stage.done(
      stage.cluster
        .client()
        .client.admin.createTopic({ name: 'tiered', configs: { 'remote.storage.enable': 'true' } }),
    )
  const marker = (): string => `${broker(1).image.clusterId}/probes/store-${broker(1).image.objectStoreId}`
  return {
    stage,
    buckets,
    bucket: buckets.get('store'),
    broker,
    probe,
    probes,
    start,
    untilReady,
    createTieredTopic,
    marker,
  }
}

test('probe: three brokers start at once -> one marker and one claim stay, and an idle broker checks twice a minute without writing', async () => {
  const { stage, bucket, start, untilReady, marker } = setUp(3)
  bucket.faults.delayMs = 50
  await start({ 1: STORE, 2: STORE, 3: STORE })
  await untilReady()
  await stage.pass(1_000)
  expect(bucket.keys()).toEqual([CLAIM, marker()])
  expect(stage.events).not.toContain('object-store-unusable')
  const { head, put } = bucket.requests
  await stage.pass(61_000)
  expect(bucket.requests).toMatchObject({ head: head + 6, put })
})

test('probe: no URL -> no failure, no metadata, and requireReady names the setting', async () => {
  const { probe, broker, start } = setUp(1)
  await start({ 1: null })
  await expect(probe(1).requireReady()).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('remote.storage.url'),
  })
  expect([probe(1).hasFailed, broker(1).image.objectStoreId]).toEqual([false, null])
})

test.each(STORE_OPERATIONS.filter((name) => name !== 'head' && name !== 'delete'))(
  'OBJ-22: probe: %s is denied -> named once, nothing piles up, and ready once it is granted',
  async (denied) => {
    const { stage, bucket, probe, start, marker } = setUp(1)
    bucket.intercept = ({ operation }) => (operation === denied ? { outcome: 'denied' } : undefined)
    await start({ 1: STORE })
    await stage.pass(20_000)
    await expect(stage.done(probe(1).requireReady())).rejects.toThrow(new RegExp(`${denied} of .* 403`))
    expect(stage.events.filter((event) => event === 'object-store-unusable')).toHaveLength(1)
    expect(bucket.keys().length).toBeLessThanOrEqual(1)
    bucket.heal()
    await stage.done(probe(1).requireReady())
    expect(bucket.keys()).toEqual([CLAIM, marker()])
  },
)

test('probe: delete is denied -> ready with a notice, few retries, and clean once it is granted', async () => {
  const { stage, bucket, broker, probe, start, marker } = setUp(1)
  bucket.intercept = ({ operation }) => (operation === 'delete' ? { outcome: 'denied' } : undefined)
  await start({ 1: STORE })
  await stage.pass(130_000)
  expect([probe(1).problem, bucket.requests.delete]).toEqual([null, 3])
  expect(broker(1).featureProblems).toMatchObject([
    { code: 'object-store-refuses-deletes', advice: expect.stringContaining('403 AccessDenied') },
  ])
  expect(stage.events.filter((event) => event === 'object-store-refuses-deletes')).toHaveLength(1)
  bucket.heal()
  await stage.pass(130_000)
  expect([broker(1).featureProblems, bucket.keys()]).toEqual([[], [CLAIM, marker()]])
})

test('OBJ-22: probe: the store drops what it acknowledges -> refused', async () => {
  const { bucket, probe, start } = setUp(1)
  bucket.onChange = (key) => bucket.remove(key)
  await start({ 1: STORE })
  expect(probe(1).problem).toContain('does not return what was just written')
})

test('probe: the store hangs -> the broker starts, gives the reason, and stops while a caller waits', async () => {
  const { stage, bucket, probe, start } = setUp(1)
  bucket.faults.delayMs = 3_600_000
  await start({ 1: STORE })
  await expect(stage.done(probe(1).requireReady())).rejects.toThrow('has not finished checking')
  const waiting = Promise.allSettled([probe(1).requireReady()])
  stage.node(1).stop()
  await stage.until(() => stage.node(1).server === null)
  expect(await waiting).toMatchObject([{ status: 'rejected' }])
})

test.each([
  ['a private copy of the store', OTHER, 'is a different store'],
  ['no URL', null, 'has no remote.storage.url'],
])(
  'OBJ-22: probe: a broker returns with %s -> all refuse, until it is gone or corrected',
  async (_, url, reason) => {
    const { stage, buckets, bucket, probe, probes, start, untilReady, createTieredTopic } = setUp(3)
    await start({ 1: STORE, 2: STORE, 3: STORE })
    await createTieredTopic()
    for (const key of bucket.keys()) buckets.get('other').set(key, bucket.peek(key)!)
    await start({ 3: url })
    expect(probes().map(({ hasFailed }) => hasFailed)).toEqual([true, true, true])
    expect(probe(1).problem).toMatch(new RegExp(`broker 3 does not see it.*${reason}`))
    stage.node(3).kill()
    await untilReady()
    await start({ 3: STORE })
    expect(probes().map(({ problem }) => problem)).toEqual([null, null, null])
  },
)

test('probe: a new URL -> accepted while the store is unused, afterwards only with a copy of the objects', async () => {
  const { buckets, bucket, probe, start, untilReady, createTieredTopic, marker } = setUp(1)
  await start({ 1: OTHER })
  await start({ 1: STORE })
  expect([probe(1).problem, bucket.keys()]).toEqual([null, [CLAIM, marker()]])
  await createTieredTopic()
  const other = buckets.get('other')
  const { put } = other.requests
  await start({ 1: OTHER })
  expect(probe(1).problem).toContain(`it lacks ${marker()}`)
  expect(other.requests.put).toBe(put)
  for (const key of bucket.keys()) other.set(key, bucket.peek(key)!)
  await untilReady()
})

test('probe: the store is emptied under a running broker -> noticed at the next check', async () => {
  const { stage, bucket, probe, start, createTieredTopic, marker } = setUp(1)
  await start({ 1: STORE })
  await createTieredTopic()
  bucket.remove(marker())
  await stage.pass(31_000)
  expect(probe(1).problem).toContain('is not the store of this cluster')
})

test.each([1, 2, 3, 4])(
  'probe: failed, lost and late requests (seed %i) -> the bound marker survives',
  async (seed) => {
    const { stage, bucket, start, untilReady, marker } = setUp(3, seed)
    Object.assign(bucket.faults, { jitterMs: 50, failPercent: 5, lostResponsePercent: 5, latePercent: 5 })
    await start({ 1: STORE, 2: STORE, 3: STORE })
    await untilReady()
    const bound = marker()
    await stage.pass(10_000)
    expect(marker()).toBe(bound)
    expect(bucket.keys()).toContain(bound)
  },
)

test('probe: the store is lost with its backups -> refused until the operator creates the marker, then backups work again', async () => {
  const { stage, buckets, start, marker } = setUp(1)
  await start({ 1: STORE })
  const client = stage.newClient()
  const { backups } = client.admin
  const topic = client.topic('orders', { value: text() })
  await stage.done(topic.create().then(() => topic.send('one')))
  const lost = await stage.done(backups.create())
  await start({ 1: OTHER })
  await expect(stage.done(backups.create(), 120_000)).rejects.toThrow(`it lacks ${marker()}`)
  buckets.get('other').set(marker(), new Uint8Array(0))
  await stage.done(backups.delete(lost.backupId))
  await stage.done(backups.create())
  expect(await stage.done(backups.verify())).toMatchObject({ problems: [] })
})
