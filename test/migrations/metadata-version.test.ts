// test/end-to-end/stopped-old-cluster.slow.test.ts migrates the directories of a real release.
import { expect, it } from 'vitest'
import { EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import { nodesBelowMetadataVersion } from '../../src/core/metadata/readable-records.ts'
import { APIS } from '../../src/formats/protocol/wire/api-table.ts'
import { migrationRecords } from '../../src/migrations/metadata-version.ts'
import { METADATA_VERSION } from '../../src/model/metadata-format-changes.ts'
import { ControllerCluster } from '../controller/controller-cluster.ts'
import { TestBroker } from '../controller/test-broker.ts'
import { apply, clusterOf } from '../core/metadata/cluster-fixture.ts'

it.each([0, 8, 27, 36, 39])(
  'stored metadata of version %d -> raised to 40 once, although its brokers last ran that version',
  (metadataVersion) => {
    const image = clusterOf([1, 2, 3])
    const brokers = new Map([...image.brokers].map(([id, broker]) => [id, { ...broker, metadataVersion }]))
    const stored = { ...image, clusterId: 'c', brokers, metadataVersion }
    const migrated = apply(stored, migrationRecords(stored))
    expect(migrated).toMatchObject({ metadataVersion: 40, brokers })
    expect(nodesBelowMetadataVersion(migrated, 40, [])).toEqual([])
    expect(migrationRecords(migrated)).toEqual([])
  },
)

it('a cluster that is not formed yet -> nothing precedes its first record', () => {
  expect(migrationRecords(EMPTY_IMAGE)).toEqual([])
})

it('a controller with unmigrated metadata -> commands see the new version, and a node below it is refused', async () => {
  const cluster = new ControllerCluster([1, 2, 3], { autoFinalize: 'never' })
  await cluster.startAll()
  const { controller } = (await cluster.active()).node.voter!
  const seen = controller.run(({ image }) => ({ records: [], response: image.metadataVersion }))
  expect([await cluster.answer(seen), controller.image.metadataVersion]).toEqual([40, 40])

  const broker = await new TestBroker(cluster, 12).connect()
  broker.connection.setRemoteVersions(new Map(APIS.map(({ key }) => [key, 39])))
  const refused = {
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringMatching(/^Node 12 .* 39; .* version 40/),
  }
  await expect(broker.register({ metadataVersion: 39 })).rejects.toMatchObject(refused)
  await expect(cluster.answer(broker.fetch({}))).rejects.toMatchObject(refused)
})

it('a new cluster -> is finalized before any broker registers', async () => {
  const cluster = new ControllerCluster([1, 2, 3])
  await cluster.startAll()
  expect((await cluster.active()).node.voter!.controller.metadataVersion).toBe(METADATA_VERSION)
})
