import { expect, it } from 'vitest'
import { VersionGate, type VersionGateOptions } from '../../../src/broker/cluster/version-gate.ts'
import { SHARE_GROUPS } from '../../../src/broker/groups/share-group-coordinator.ts'
import { decideEnableShareGroups } from '../../../src/core/metadata/decisions/decide-coordinator-topic.ts'
import { downgradeRecords } from '../../../src/core/metadata/readable-records.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { apply, clusterOf, contextOf } from '../../core/metadata/cluster-fixture.ts'
import { expectRefusal } from './wired-group.ts'

it('an older node, then no controller, then neither -> the gate opens only at last, and once for the cluster', async () => {
  const registry = { appliedImage: clusterOf([1, 2, 3]) }
  let outdated: readonly number[] | null = [2]
  const request = async (): Promise<void> => {
    if (outdated === null) throw new VltavaError('REQUEST_TIMED_OUT')
    const { records } = decideEnableShareGroups(contextOf(registry.appliedImage))
    registry.appliedImage = apply(
      registry.appliedImage,
      downgradeRecords(records, () => outdated!),
    )
  }
  const options = {
    image: () => registry.appliedImage,
    controllerChannel: { request },
  } as unknown as VersionGateOptions
  const gate = new VersionGate(options, SHARE_GROUPS)
  await expectRefusal(gate.open(), 'UNSUPPORTED_VERSION', 'on all nodes. Node 2 cannot read')
  outdated = null
  await expectRefusal(gate.open(), 'COORDINATOR_NOT_AVAILABLE', 'needs the controller')
  expect(gate.isOpen).toBe(false)
  outdated = []
  await gate.open()
  expect([gate.isOpen, new VersionGate(options, SHARE_GROUPS).isOpen]).toEqual([true, true])
  expect(decideEnableShareGroups(contextOf(registry.appliedImage)).records).toEqual([])
})
