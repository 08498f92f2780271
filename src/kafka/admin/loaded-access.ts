import type { BrokerFlows } from '../../broker/broker-flows.ts'
import type { AccessImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Outcome, toOutcome } from './entries.ts'

/** Answers from the users, rules and quotas that hold at this broker. While it starts, an empty list would be a lie (SEC-38). */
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
