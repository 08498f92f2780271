import { expect } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { planRestore } from '../../../../src/broker/object-storage/restore/restore-plan.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { metadataBatchSchema } from '../../../../src/core/metadata/metadata-records.ts'
import { decideRestoreChange } from '../../../../src/core/metadata/object-storage/decide-restore.ts'
import { RAFT_DEFAULTS } from '../../../../src/core/raft/config.ts'
import { decodeWire, encodeWire } from '../../../../src/formats/protocol/wire/codec.ts'
import { emptyRange } from '../../../../src/model/object-storage/remote-log.ts'
import {
  type RestoreChange,
  type RestoreState,
  restoreChangeSchema,
} from '../../../../src/model/object-storage/restore-state.ts'
import { clusterOf, contextOf, decided, id128 } from '../../../core/metadata/cluster-fixture.ts'

export const RESTORE: RestoreState = {
  restoreId: 'r'.repeat(32),
  url: 'memory://old',
  clusterId: id128('old'),
  backupId: 'b',
  cutAtMs: 1,
  startedAtMs: 2,
  topic: null,
  configs: [],
  hasStore: true,
  download: false,
  history: 'download-if-fits',
  pin: null,
  warnings: [],
  status: 'creating',
  stepCount: 0,
  partitionCount: 1,
  finishedPartitionCount: 0,
  sizeBytes: 0,
}
export const RANGE = {
  ...emptyRange(2 ** 40),
  manifest: 'm'.repeat(80),
  endOffset: 2 ** 41,
  sizeBytes: 2 ** 41,
  objectCount: 9,
}
export const BEGIN = {
  type: 'begin',
  restore: RESTORE,
  replicaCount: 3,
  lastProducerIdBlock: 500,
  hasAcls: false,
} as const
export const THREE = clusterOf([1, 2, 3])
export const OFFSETS = { partitions: 1, replicationFactor: 1 }

export const placing = (image: ClusterImage) => ({
  ...contextOf(image),
  random: seededRandom(1),
  authorizer: { isOn: false, superUsers: [] },
})

export function commit(
  image: ClusterImage,
  sent: RestoreChange,
  restoreId = RESTORE.restoreId,
): ClusterImage {
  const change = decodeWire(restoreChangeSchema, encodeWire(restoreChangeSchema, sent))
  const decision = decideRestoreChange(placing(image), { restoreId, change })
  expect(encodeWire(metadataBatchSchema, decision.records).length).toBeLessThan(RAFT_DEFAULTS.entryMaxBytes)
  return decided(image, decision)
}

export function changesFor(image: ClusterImage): RestoreChange[] {
  const partitions = [...image.topics.values()].flatMap(({ topicId, partitions: all }) =>
    all.map(({ partition }) => ({
      topicId,
      partition,
      range: RANGE,
      highWatermark: RANGE.endOffset,
      prefix: null,
    })),
  )
  const steps = planRestore({ image, partitions }, RESTORE)
  return [
    BEGIN,
    ...steps.map(
      (step, index) => ({ type: 'step', index, isLast: index === steps.length - 1, step }) as const,
    ),
  ]
}
