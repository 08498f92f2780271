import type { BrokerFlows } from '../../broker/broker-flows.ts'
import type { AccessImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Outcome, toOutcome } from './entries.ts'

/** Reads users, ACLs or quotas. Fails until the metadata is loaded, since an empty list would be wrong (SEC-38). */
export function describeAccess<Response>(
  { guard }: BrokerFlows,
  describe: (image: AccessImage) => Response,
): Response | Outcome {
  const { image } = guard.metadata
  try {
    return image === null ? toOutcome(new VltavaError('BROKER_FENCED')) : describe(image)
  } catch (thrown) {
    return toOutcome(thrown)
  }
}
