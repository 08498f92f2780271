// Names sent by Kafka group members are stored, logged and shown to other clients, so they must pass Vltava's validation.
import { type Random, randomId } from '../../base/random.ts'
import { VltavaError } from '../../model/errors.ts'
import { GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'

/** Leaves space for the random suffix of a member id. */
const CLIENT_LABEL_MAX_CHARACTERS = 200

export function checkName<Name extends string | null>(subject: string, name: Name): Name {
  if (name === null || (name.length <= GROUP_NAME_MAX_CHARACTERS && GROUP_NAME_PATTERN.regex.test(name)))
    return name
  throw new VltavaError(
    'INVALID_REQUEST',
    `${subject} must have ${GROUP_NAME_PATTERN.meaning}, got "${sanitizeClientLabel(name)}".`,
  )
}

/** Truncates the text and replaces its control characters. A client id is only a label, so an unusual one is not rejected. */
export function sanitizeClientLabel(text: string): string {
  return text.slice(0, CLIENT_LABEL_MAX_CHARACTERS).replace(/[\p{Cc}\p{Cs}]/gu, '?')
}

export function newMemberId(prefix: string, random: Random): string {
  return `${sanitizeClientLabel(prefix)}-${randomId(random)}`
}
