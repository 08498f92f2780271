// Brokers of an earlier release at a controller of this one. test/end-to-end/upgrade.slow.test.ts runs that release itself.
import { expect, it } from 'vitest'
import type { DecisionContext } from '../../src/core/metadata/decisions/decision.ts'
import type { Cause, MetadataRecord } from '../../src/core/metadata/metadata-records.ts'
import { APIS } from '../../src/formats/protocol/wire/api-table.ts'
import { METADATA_VERSION } from '../../src/model/metadata-format-changes.ts'
import { CAUSE } from '../core/metadata/cluster-fixture.ts'
import { ControllerCluster } from './controller-cluster.ts'
import { TestBroker } from './test-broker.ts'

it('a new form of metadata waits for a broker of 0.1.0; once it is written, 0.1.0 gets none of the metadata', async () => {
  const cluster = new ControllerCluster([1, 2, 3], { autoFinalize: 'never' })
  await cluster.startAll()
  const { controller } = (await cluster.active()).node.voter!
  const seen: string[] = []
  const handOver = async (): Promise<void> => {
    const cause: Cause = { ...CAUSE, kind: 'leader-handed-over' }
    const decide = ({ image }: DecisionContext) => {
      const cordoned = !image.brokers.get(11)!.cordoned
      const record: MetadataRecord = { type: 'broker-cordon-changed', brokerId: 11, cordoned, cause }
      return { records: [record], response: null }
    }
    await cluster.answer(controller.run(decide))
    seen.push(`metadata version ${controller.image.metadataVersion}`)
  }
  // As a controller of 0.1.0 wrote the registration down, whatever the broker had told it.
  const broker = await new TestBroker(cluster, 11).connect()
  await broker.register({ metadataVersion: 0 })
  await handOver()
  expect(controller.nodesBelowMetadataVersion(METADATA_VERSION)).toEqual([11])
  await broker.heartbeat()
  expect(controller.nodesBelowMetadataVersion(METADATA_VERSION)).toEqual([])
  const { metadataOffset } = controller.image
  await broker.heartbeat()
  expect(controller.image.metadataOffset).toBe(metadataOffset)
  await handOver()
  expect(seen).toEqual(['metadata version 0', 'metadata version 1'])

  const earlier = await new TestBroker(cluster, 12).connect()
  earlier.connection.setRemoteVersions(new Map(APIS.map(({ key }) => [key, 0])))
  const refused = expect.objectContaining({
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringMatching(
      /^Node 12 .* up to version 0; this cluster has written version 1/,
    ) as string,
  }) as Error
  await expect(earlier.register({ metadataVersion: 0 })).rejects.toThrow(refused)
  await expect(cluster.answer(earlier.fetch({}))).rejects.toThrow(refused)
  expect((await cluster.answer(broker.fetch({}))).entries.length).toBeGreaterThan(0)
})

it('a new cluster -> is finalized before any broker registers', async () => {
  const cluster = new ControllerCluster([1, 2, 3])
  await cluster.startAll()
  expect((await cluster.active()).node.voter!.controller.metadataVersion).toBe(METADATA_VERSION)
})
