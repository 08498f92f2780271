// The id of a forced recovery, which nodes exchange in the handshake. It is not in recovery.ts, because the handshake is part of the small
// browser bundle `vltava/client/reader`, which has a size budget.
import { text } from '../base/schema.ts'

/** The generation, which counts the recoveries of the cluster, and then a random part with a checksum. */
export const RECOVERY_ID_FORMAT = {
  regex: /^[1-9]\d{0,5}-[0-9a-f]{16}$/,
  meaning: 'a number, a hyphen and 16 hexadecimal digits',
} as const

export const recoveryIdSchema = text(23, RECOVERY_ID_FORMAT)
