// A client, such as the console, sends this request to each broker to chart the traffic of the last hour (ADR 46).
import { integer, list, nullable, struct, text } from '../../../base/schema.ts'
import { TOPIC_NAME_MAX_CHARACTERS, TRAFFIC_HISTORY_STEPS } from '../../../model/limits.ts'
import { defineApi, type ResponseOf } from '../api.ts'

const nonNegativeInteger = integer(0, Number.MAX_SAFE_INTEGER)

export const TRAFFIC_COUNTERS = ['recordsIn', 'recordsOut', 'bytesIn', 'bytesOut'] as const

export type Traffic = Readonly<Record<(typeof TRAFFIC_COUNTERS)[number], number>>
export type TrafficStep = ResponseOf<typeof surveyTraffic>['steps'][number]

export const surveyTraffic = defineApi({
  key: 124,
  name: 'survey-traffic',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports the traffic of this broker in the last hour, in total or for one topic.',
  request: struct({
    /** A topic name; null for all topics except the internal ones, including deleted ones. */
    topic: nullable(text(TOPIC_NAME_MAX_CHARACTERS)),
  }),
  response: struct({
    /** The broker's monotonic clock, for computing rates from the following counters. They restart with the broker. */
    clockMs: nonNegativeInteger,
    /** Records received from producers. */
    recordsIn: nonNegativeInteger,
    /** Records in the batches sent to consumers. */
    recordsOut: nonNegativeInteger,
    /** Bytes received from producers. */
    bytesIn: nonNegativeInteger,
    /** Bytes sent to consumers. */
    bytesOut: nonNegativeInteger,
    /** Oldest first and without gaps. The last step ends now. The traffic before the first is unknown. */
    steps: list(
      struct({
        /** The length of the step. The first and the last can be shorter than the others. */
        durationMs: nonNegativeInteger,
        /** Records received during the step. */
        recordsIn: nonNegativeInteger,
        /** Records sent during the step. */
        recordsOut: nonNegativeInteger,
        /** Bytes received during the step. */
        bytesIn: nonNegativeInteger,
        /** Bytes sent during the step. */
        bytesOut: nonNegativeInteger,
      }),
      // Leaves room for a later release with shorter steps.
      10 * TRAFFIC_HISTORY_STEPS,
    ),
  }),
  errors: ['UNKNOWN_TOPIC_OR_PARTITION'],
})
