import { nullable, text, withOmittedFallback } from '../base/schema.ts'
import { VltavaError } from './errors.ts'
import type { NodeId } from './ids.ts'
import { RACK_MAX_CHARACTERS } from './limits.ts'

/** Valid rack names. ASCII only, because different Unicode strings can look identical. */
export const RACK_PATTERN = {
  regex: new RegExp(`^[!-~]([ -~]{0,${RACK_MAX_CHARACTERS - 2}}[!-~])?$`),
  meaning: `1 to ${RACK_MAX_CHARACTERS} printable ASCII characters without blanks at the ends, such as eu-central-1a`,
} as const

/** null if the broker has no rack. */
export const rackSchema = withOmittedFallback(nullable(text(RACK_MAX_CHARACTERS)), null)

export function checkRack(brokerId: NodeId, rack: string | null): void {
  if (rack === null || RACK_PATTERN.regex.test(rack)) return
  throw new VltavaError(
    'INVALID_REQUEST',
    `The rack of broker ${brokerId} must be ${RACK_PATTERN.meaning}, got ${JSON.stringify(rack)}. Change its broker.rack.`,
  )
}
