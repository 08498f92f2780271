// A client that replays a dead letter copies it to where the letter's headers say, with the client's own permissions. Whoever may write to
// the dead-letter topic chooses those headers, and could so reach topics that are closed to them. The client therefore first asks a broker
// with this request whether the ACLs rule that out.
import { boolean, nullable, struct, text } from '../../../base/schema.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'

export const checkReplay = defineApi({
  key: 116,
  name: 'check-replay',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: "Returns whether a replay may follow a dead letter's headers without lending its permissions to whoever wrote them.",
  request: struct({
    /** Where the letter is. */
    deadLetterTopic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** The source topic in its headers. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** The group in its headers. */
    group: nullable(text(GROUP_NAME_MAX_CHARACTERS)),
    /** Whether the copy goes to the source topic instead of the group's retry topic. */
    toSource: boolean(),
    /** Whether the letter lacks its record, so that the replay reads it from the source topic. */
    readsSource: boolean(),
  }),
  response: struct({
    /** false if the ACLs let a principal write such a letter, but not use that source. */
    isTrusted: boolean(),
  }),
  errors: ['BROKER_FENCED', 'TOPIC_AUTHORIZATION_FAILED'],
})
