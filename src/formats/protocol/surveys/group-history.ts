// A client, such as the console, sends this request to a group's coordinator to chart the group's last hour. The history is a list of
// steps, each a short interval with the lag at its end. For a queue (a share group), a step also counts the jobs and their attempts.
import { integer, list, nullable, oneOf, optional, struct } from '../../../base/schema.ts'
import { TRAFFIC_HISTORY_STEPS } from '../../../model/limits.ts'
import { defineApi, type ResponseOf } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups/group-schemas.ts'

const nonNegativeInteger = integer(0, Number.MAX_SAFE_INTEGER)
const figure = nullable(nonNegativeInteger)

export type GroupHistoryResponse = ResponseOf<typeof surveyGroupHistory>
export type GroupHistory = NonNullable<GroupHistoryResponse['history']>
export type GroupHistoryStep = GroupHistory['steps'][number]

export const surveyGroupHistory = defineApi({
  key: 299,
  name: 'survey-group-history',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports the last hour of a consumer group or a share group, at its coordinator.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** null if `absence` says why there is none. */
    history: nullable(
      struct({
        /** The coordinator's monotonic clock, for computing rates from the counters of two responses. */
        clockMs: nonNegativeInteger,
        /** When the history began, or the share group was last reset, by that clock. Compare two responses only if it is equal. */
        continuousSinceMs: nonNegativeInteger,
        /** Counts the attempts that succeeded. */
        succeeded: nonNegativeInteger,
        /** Counts the attempts that failed. */
        failed: nonNegativeInteger,
        /** Counts the state writes whose attempts are unknown. If it has grown, the other two counters have missed attempts. */
        uncountedWrites: nonNegativeInteger,
        /** Oldest first and without gaps. The last step ends now, and has only `succeeded` and `failed`. null stands for unknown. */
        steps: list(
          struct({
            /** The length of the step. */
            durationMs: nonNegativeInteger,
            /** At the end of the step: the lag of a consumer group, or the unfinished records of a share group. */
            lag: figure,
            /** At the end of the step: the highest time lag of a consumer group. */
            lagMs: figure,
            /** At the end of the step: the records of a share group in backoff. */
            backoff: figure,
            /** The offsets that were added to the topics of a share group during the step. */
            added: figure,
            /** The offsets that a share group finished during the step. */
            finished: figure,
            /** The attempts that succeeded during the step. */
            succeeded: figure,
            /** The attempts that failed during the step. */
            failed: figure,
          }),
          // Leaves room for a later release with shorter steps.
          10 * TRAFFIC_HISTORY_STEPS,
        ),
      }),
    ),
    /** `budget`: the coordinator has no memory for this history. `acls`: it includes a topic that the caller may not describe. */
    absence: optional(oneOf(['budget', 'acls'])),
  }),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND'],
})
