// Tiered topics and backups in the console, on a real S3 server that works, refuses every request, or never responds.
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { StartClusterOptions } from '../../src/testing/cluster/test-cluster.ts'
import { SKIP_MINIO } from '../support/minio.ts'
import { consoleUrl } from './chromium.ts'
import { type FaultyStore, type StoreFault, startFaultyStore } from './faulty-store.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, overflowOf, PHONE, shows, start, submit } from './steps.ts'

/** Each fault, and the words in which the console must name it. */
const FAULTS: [StoreFault, string][] = [
  ['refuses', '403 AccessDenied'],
  ['hangs', 'no progress for 1000 ms'],
]

const keys = (page: Page) => expectSoon(() => column(page, 'Records', 3))
const backups = (page: Page) => expectSoon(() => column(page, 'Backups', 1))
const mainText = (page: Page) => expectSoon(() => page.getByRole('main').textContent())

async function createBackup(page: Page): Promise<void> {
  await button(page, 'Create backup').click()
  await button(page, 'Start').click()
}

describe.skipIf(SKIP_MINIO)('with an object store', () => {
  let store: FaultyStore
  let clusterCount = 0
  beforeAll(async () => {
    store = await startFaultyStore()
  })
  afterAll(() => store?.stop())

  async function startOnStore(settings: StartClusterOptions['settings'] = {}) {
    const started = await start({
      settings: {
        ...store.settings(`cluster-${clusterCount++}`),
        'remote.storage.timeout.ms': 1_000,
        ...settings,
      },
    })
    onTestFinished(() => store.setFault(null))
    return started
  }

  /** The topic has 20 records, and the oldest are only in the store. */
  async function startWithTieredTopic() {
    const started = await startOnStore({
      'remote.log.manager.task.interval.ms': 50,
      'remote.log.upload.interval.ms': 0,
      'remote.storage.claim.wait.ms': 0,
    })
    const { client, admin } = started
    const configs = {
      'remote.storage.enable': 'true',
      'segment.bytes': '16384',
      'local.retention.bytes': '1',
    }
    await admin.createTopic({ name: 'orders', partitions: 1, configs })
    const producer = client.producer({ compression: 'none' })
    for (let n = 0; n < 20; n++)
      await producer.send({ topic: 'orders', key: `order-${n}`, value: 'x'.repeat(5_000) })
    await expectSoon(async () => (await admin.describeTopic('orders')).partitions[0]!.tiers).toMatchObject({
      localLogStartOffset: 18,
      notUploadedBytes: 0,
    })
    return { ...started, producer }
  }

  describeInChromium('console: tiered topics and backups', (open) => {
    it('a tiered topic -> its records in the store are listed and found, and its sizes are told apart', async () => {
      const { cluster } = await startWithTieredTopic()
      const page = await open(consoleUrl(cluster, '/topics'))
      await expectSoon(() => column(page, 'Topics', 8)).toEqual(['99.2 KiB'])
      await follow(page, 'orders')
      await keys(page).toEqual(Array.from({ length: 20 }, (_, n) => `order-${19 - n}`))
      await submit(page, /^Key$/, 'order-1')
      await keys(page).toEqual(['order-1'])
      await shows(page, '20 of 20 offsets searched')
      await follow(page, 'Partitions')
      await expectSoon(async () =>
        (await column(page, 'Partitions', 6)).concat(await column(page, 'Partitions', 7)),
      ).toEqual(['99.2 KiB', '0 B'])
      expect(await column(page, 'Partitions', 3)).toEqual(['0'])
    })

    it.each(FAULTS)(
      'a tiered topic whose store %s -> a search fails instead of finding nothing, and the partitions say why',
      async (fault, cause) => {
        const { cluster, producer } = await startWithTieredTopic()
        store.setFault(fault)
        await producer.send({ topic: 'orders', key: 'late', value: 'x' })
        const search = await open(consoleUrl(cluster, '/topics/orders/records?key=order-1'))
        const page = await open(consoleUrl(cluster), PHONE)
        await follow(page, 'Open the partitions of orders')
        await page.getByRole('table', { name: 'Partitions' }).waitFor()
        await shows(page, new RegExp(`Uploads of topic orders fail.*${cause}`))
        expect(await overflowOf(page)).toBe(0)
        await shows(search, 'The records could not be read')
        expect(await search.getByRole('alert').textContent()).toContain(cause)
        expect(await search.getByText('No record matches').count()).toBe(0)

        store.setFault(null)
        await expectSoon(() => column(page, 'Partitions', 7)).toEqual(['0 B'])
        await mainText(page).not.toContain(cause)
        await button(search, 'Try again').click()
        await keys(search).toEqual(['order-1'])
      },
    )

    it.each(FAULTS)(
      'a backup whose store %s -> it names the cause while it runs, and completes once the store is back',
      async (fault, cause) => {
        const { cluster, client, admin } = await startOnStore()
        await admin.createTopic({ name: 'orders', partitions: 1 })
        await admin.backups.create()
        await client.producer().send({ topic: 'orders', value: 'a' })
        const page = await open(consoleUrl(cluster, '/backups'))
        store.setFault(fault)
        await createBackup(page)
        await backups(page).toEqual([expect.stringMatching(`^running .*${cause}`), 'complete'])
        store.setFault(null)
        await backups(page).toEqual(['complete', 'complete'])
      },
    )

    it('a backup whose store stays away -> it is shown as failed, also in the overview', async () => {
      const { cluster, client, admin } = await startOnStore()
      await admin.createTopic({ name: 'orders', partitions: 1 })
      await admin.backups.create()
      await client.producer().send({ topic: 'orders', value: 'a' })
      await admin.brokers.alterConfigs({ broker: null, set: { 'backup.stall.timeout.ms': '2000' } })
      const page = await open(consoleUrl(cluster, '/backups'))
      store.setFault('refuses')
      await createBackup(page)
      await backups(page).toEqual([expect.stringMatching(/^failed .*403 AccessDenied/), 'complete'])
      await follow(page, 'Overview')
      await page.getByRole('link', { name: 'Open the backups' }).waitFor()
      expect(await page.getByText('Nothing needs attention').count()).toBe(0)
    })

    it.each(FAULTS)(
      'complete backups in a store that %s -> their page and that of the broker say so, and no backup starts',
      async (fault, cause) => {
        const { cluster, admin } = await startOnStore()
        await admin.createTopic({ name: 'orders', partitions: 1 })
        await admin.backups.create()
        store.setFault(fault)
        // A broker checks its store when it starts, and then only twice a minute.
        await cluster.kill(1)
        await cluster.restart(1)
        const page = await open(consoleUrl(cluster))
        await follow(page, 'Open broker 1')
        await shows(page, 'This broker cannot use the object store')
        await mainText(page).toContain(cause)
        await follow(page, 'Backups')
        await backups(page).toEqual(['complete'])
        await shows(page, 'Broker 1 cannot use the object store')
        await mainText(page).toContain(cause)
        await createBackup(page)
        expect(await page.getByRole('dialog').getByRole('alert').textContent()).toContain(cause)
        expect(await admin.backups.list()).toHaveLength(1)
      },
    )
  })
})
