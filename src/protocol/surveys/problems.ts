import { PROBLEM_SEVERITIES } from '../../model/problems.ts'
import { list, nullable, oneOf, struct, text } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

export const PROBLEM_TEXT_MAX_CHARACTERS = 2_000
/** Leaves room for a hundred codes, each with its examples and a count of the rest. */
export const PROBLEMS_PER_RESPONSE_MAX = 1_000

const problemText = text(PROBLEM_TEXT_MAX_CHARACTERS)

export const surveyProblems = defineApi({
  key: 125,
  name: 'survey-problems',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports the problems that this broker knows of, each with its cause and remedy.',
  request: struct({}),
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
      }),
      PROBLEMS_PER_RESPONSE_MAX,
    ),
  }),
  errors: [],
})
