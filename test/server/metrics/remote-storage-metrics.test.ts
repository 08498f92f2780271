import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { REMOTE_STORAGE_METRICS } from '../../../src/server/metrics/remote-storage-metrics.ts'
import { type StartClusterOptions, startCluster } from '../../../src/testing/index.ts'
import { capture } from '../../cli/capture.ts'
import { NO_SCRAPE } from './no-scrape.ts'

const WAIT = { timeout: 60_000 }
const STORE = {
  'remote.storage.url': 'memory://store',
  'remote.log.manager.task.interval.ms': 10,
  'remote.log.upload.interval.ms': 0,
}

async function start(settings: NonNullable<StartClusterOptions['settings']>) {
  const cluster = await startCluster({ brokers: 1, sockets: true, settings })
  onTestFinished(() => cluster.stop())
  const source = { broker: cluster.server(1).broker, controller: null }
  const metric = async (name: string) => {
    const { samples } = REMOTE_STORAGE_METRICS.find((each) => each.name === `vltava_${name}`)!
    return [...(await samples(source, NO_SCRAPE))].map(({ value }) => value)
  }
  const vltava = async (line: string) =>
    (await capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))).text
  return { admin: cluster.client().admin, metric, vltava }
}

describe('what operators see of object storage', () => {
  it('no store -> no readiness, backup age or tiers, and no warning', async () => {
    const { admin, metric, vltava } = await start({})
    await admin.createTopic({ name: 't' })
    for (const name of ['object_store_ready', 'backup_age_seconds', 'backup_interval_seconds'])
      expect(await metric(name)).toEqual([])
    expect(await vltava('topic describe t')).not.toContain('REMOTE')
    expect(await vltava('topic describe t --json')).not.toContain('tiers')
    expect((await admin.cluster.health()).problems).toEqual([])
  })

  it('one batch in the store and one on disk -> the same sizes in describe, surveys and metrics', async () => {
    const { admin, metric, vltava } = await start(STORE)
    await admin.createTopic({
      name: 't',
      configs: { 'remote.storage.enable': 'true', 'local.retention.ms': '0' },
    })
    const tiers = async () => (await admin.describeTopic('t')).partitions[0]!.tiers
    await vltava('produce t a')
    await vi.waitFor(async () => expect(await tiers()).toMatchObject({ localLogStartOffset: 1 }), WAIT)
    await admin.alterConfigs({
      topic: 't',
      set: { 'remote.log.copy.disable': 'true', 'local.retention.ms': '-2' },
    })
    await vltava('produce t bbb')

    // A batch of one short record without a key takes 68 bytes and its value.
    const sizes = { localBytes: 71, remoteBytes: 69, notUploadedBytes: 71 }
    expect(await tiers()).toEqual({ localLogStartOffset: 1, remoteEndOffset: 1, ...sizes })
    expect(await vltava('topic describe t')).toMatch(/NOT-UPLOADED\n0 +1 +1 +71 B +69 B +71 B\n/)
    expect((await admin.surveys.logs('t'))[0]!.answer!.logs).toMatchObject([
      { offsets: 2, bytes: 71, remoteBytes: 69 },
    ])
    await vi.waitFor(async () => expect(await metric('remote_upload_lag_bytes')).toEqual([71]), WAIT)
    expect(await metric('remote_upload_overdue_seconds')).toEqual([0])
    expect(await metric('remote_log_size_bytes')).toEqual([69])
    expect(await metric('object_store_ready')).toEqual([1])

    await admin.backups.create()
    expect(await metric('backup_size_bytes')).toEqual([140])
    expect(await metric('backup_age_seconds')).toHaveLength(1)
  })

  it('a store that is a file -> not ready, and the health check warns with the reason', async () => {
    const { admin, metric } = await start({ 'remote.storage.url': pathToFileURL(import.meta.filename).href })
    const warning = {
      code: 'object-store-unavailable',
      severity: 'warning',
      advice: expect.stringContaining('.test.ts'),
    }
    await vi.waitFor(
      async () => expect((await admin.cluster.health()).problems).toMatchObject([warning]),
      WAIT,
    )
    expect(await metric('object_store_ready')).toEqual([0])
  })
})
