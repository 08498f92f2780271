import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { type Quota, type QuotaEntity, type QuotaValues, quotaKey } from '../../../src/model/quotas.ts'
import { MetadataCache } from '../../../src/security/common/metadata-cache.ts'
import { QuotaManager } from '../../../src/security/quotas/quota-manager.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'

type Row = readonly [Partial<QuotaEntity>, QuotaValues]

export const HELD_MAX_BYTES = 1_000_000

export function quotasOf(...rows: readonly Row[]): ReadonlyMap<string, Quota> {
  const quotas = rows.map(([given, values]) => ({
    entity: { user: null, clientId: null, ip: null, ...given },
    values,
  }))
  return new Map(quotas.map((quota) => [quotaKey(quota.entity), quota]))
}

/** A keeper whose clock, settings and quotas the test changes. */
export class KeeperRig {
  readonly clock = new ManualClock()
  readonly log = new RecordingLog()
  readonly metadata = new MetadataCache()
  readonly delayedRequestsMaxBytes = HELD_MAX_BYTES
  readonly settings: Record<'perAddressMax' | 'perUserMax' | 'perSecondMax', number | null> = {
    perAddressMax: null,
    perUserMax: null,
    perSecondMax: null,
  }
  readonly keeper: QuotaManager = new QuotaManager(this)

  /** Replaces all quotas. */
  set(...rows: readonly Row[]): void {
    this.metadata.update({ ...EMPTY_IMAGE, quotas: quotasOf(...rows) })
  }
}
