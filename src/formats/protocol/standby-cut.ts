// The requests that move a standby's consistent point forward (ADR 111). The standby gets each cut from an ordinary broker, and does not
// take it itself: transaction markers are held back during a cut, and must not wait for a slow link to another region.
import { integer, nullable, struct, text } from '../../base/schema.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { partitionPointsSchema } from '../../model/standby/standby-point.ts'
import { STANDBY_OBSTACLE_MAX_CHARACTERS } from '../../model/standby/standby-status.ts'
import { defineApi } from './api.ts'

export const takeStandbyCut = defineApi({
  key: 260,
  name: 'take-standby-cut',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Makes a broker take a consistent cut through all partitions for a standby. The cut begins after the first request with its id.',
  request: struct({
    /** Random. The standby repeats the request until it has the result. */
    cutId: text(32),
  }),
  response: struct({
    /** The cut began at least this long after the first request had arrived. null while the broker is still working on it. */
    delayMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
    /** The metadata up to this offset has every partition of the cut. */
    metadataOffset: metadataOffsetSchema,
    /** All partitions at the time of the cut, except those of `__transaction_state`. */
    partitions: partitionPointsSchema,
  }),
  errors: ['CONCURRENT_TRANSACTIONS', 'FENCED_LEADER_EPOCH', 'LEADER_NOT_AVAILABLE', 'SERVER_BUSY'],
})

export const advanceStandbyPoint = defineApi({
  key: 263,
  name: 'advance-standby-point',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Makes a standby take its next consistent point early, and waits until it has stored one whose cut began after the request.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({
    /** Why the point has not advanced in time. null if it has, or if the standby has no point. */
    obstacle: nullable(text(STANDBY_OBSTACLE_MAX_CHARACTERS)),
  }),
  errors: [],
})
