// A client's health check sends this request to the brokers, to collect the problems that each node sees from the inside (ADR 72). A broker
// also relays it to controllers on behalf of the client.
import { boolean, integer, list, nullable, oneOf, optional, struct, text } from '../../../base/schema.ts'
import { nodeIdSchema, partitionIndexSchema } from '../../../model/id-schemas.ts'
import { type Finding, PROBLEM_SEVERITIES, type ProblemCode } from '../../../model/problems.ts'
import { defineApi, type ResponseOf } from '../api.ts'

export const PROBLEM_TEXT_MAX_CHARACTERS = 2_000
/** Leaves room for a hundred codes, each with its examples and a count of the rest. */
export const PROBLEMS_PER_RESPONSE_MAX = 1_000
export const PROBLEM_SURVEY_WAIT_MAX_MS = 10_000

const problemText = text(PROBLEM_TEXT_MAX_CHARACTERS)

export const surveyProblems = defineApi({
  key: 125,
  name: 'survey-problems',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  oneWay: false,
  doc: 'Reports the problems that this node knows of, each with its cause and remedy.',
  request: struct({
    /** How long a broker may wait for other nodes. It reports the queues that it could not measure by then as unchecked. */
    waitMs: integer(0, PROBLEM_SURVEY_WAIT_MAX_MS),
    /** Set by a broker that asks a controller for its client. The response then covers only the node's certificate, memory, disk and tasks. */
    isRelayed: boolean(),
  }),
  response: struct({
    /** The worst first. After a few problems with one code, a last entry counts the rest. */
    problems: list(
      struct({
        /** What the problem is about. Later releases may add codes, which a client shows like the others. */
        code: text(100),
        /** The status that the problem gives the cluster. */
        severity: oneOf(PROBLEM_SEVERITIES),
        /** The cause. Only a summary if it names a topic or group that the caller may not describe. */
        message: problemText,
        /** The remedy. */
        advice: problemText,
        /** The arguments of a `vltava` command; null if none helps. */
        command: nullable(problemText),
        /** What the problem is about. Absent from a summary. */
        subject: optional(
          struct({
            topic: optional(problemText),
            partition: optional(partitionIndexSchema),
            group: optional(problemText),
            queue: optional(problemText),
            nodeId: optional(nodeIdSchema),
          }),
        ),
      }),
      PROBLEMS_PER_RESPONSE_MAX,
    ),
  }),
  errors: [],
})

export type ReportedProblem = ResponseOf<typeof surveyProblems>['problems'][number]

/** A later release may report a code that this one does not know. It is shown like the others. */
export function fromReportedProblem({ code, command, ...rest }: ReportedProblem): Finding {
  return { ...rest, code: code as ProblemCode, command: command ?? undefined }
}
