// Where a broker runs: its `broker.rack`, and its `broker.host`, the name of its machine. Brokers in one rack or on one host fail together,
// so the controller spreads the replicas of a partition over both.
import { nullable, optional, text, withOmittedFallback } from '../base/schema.ts'
import { VltavaError } from './errors.ts'
import type { NodeId } from './ids.ts'
import { HOST_MAX_CHARACTERS, RACK_MAX_CHARACTERS } from './limits.ts'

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

/** Valid host names. ASCII only, because different Unicode strings can look identical. */
export const HOST_PATTERN = {
  regex: new RegExp(`^[!-~]([ -~]{0,${HOST_MAX_CHARACTERS - 2}}[!-~])?$`),
  meaning: `1 to ${HOST_MAX_CHARACTERS} printable ASCII characters without blanks at the ends, such as machine-7`,
} as const

/** Absent if the host is unknown. Releases up to 0.5.0 stored the registrations of brokers without one. */
export const hostSchema = optional(text(HOST_MAX_CHARACTERS))

/** The configured host, or else the name of the machine. That name is escaped, so that an unusual one cannot keep a node from starting. */
export function brokerHostOf(setting: string | null, machineName: string | undefined): string | undefined {
  if (setting !== null) return setting
  const escaped = machineName?.replaceAll(
    /[^!-~]/g,
    (character) => `%${character.charCodeAt(0).toString(16)}`,
  )
  return escaped?.slice(0, HOST_MAX_CHARACTERS) || undefined
}

export function checkHost(brokerId: NodeId, host: string | undefined): void {
  if (host === undefined || HOST_PATTERN.regex.test(host)) return
  throw new VltavaError(
    'INVALID_REQUEST',
    `The host of broker ${brokerId} must be ${HOST_PATTERN.meaning}, got ${JSON.stringify(host)}. Change its broker.host.`,
  )
}
