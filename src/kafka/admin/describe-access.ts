import type { BrokerServices } from '../../broker/broker-flows.ts'
import type { AccessImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { type EntryResult, toEntryResult } from './entries.ts'

/** Reads users, ACLs or quotas. Fails until the metadata is loaded, since an empty list would be wrong (SEC-38). */
export function describeSecurityMetadata<Response>(
  { guard }: BrokerServices,
  describe: (image: AccessImage) => Response,
): Response | EntryResult {
  const { image } = guard.metadata
  try {
    return image === null ? toEntryResult(new VltavaError('BROKER_FENCED')) : describe(image)
  } catch (thrown) {
    return toEntryResult(thrown)
  }
}
