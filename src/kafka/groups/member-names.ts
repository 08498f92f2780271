// The names that members bring. They are stored, logged and shown to native clients, so the native rules hold for them.
import { toBase64Url } from '../../base/bytes.ts'
import type { Random } from '../../base/random.ts'
import { VltavaError } from '../../model/errors.ts'
import { GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'

/** Leaves room for the random part of a member id. */
const LABEL_MAX_CHARACTERS = 200

/** @throws VltavaError INVALID_REQUEST */
export function checkName<Name extends string | null>(subject: string, name: Name): Name {
  if (name === null || (name.length <= GROUP_NAME_MAX_CHARACTERS && GROUP_NAME_PATTERN.regex.test(name)))
    return name
  throw new VltavaError(
    'INVALID_REQUEST',
    `${subject} must have ${GROUP_NAME_PATTERN.meaning}, got "${sanitize(name)}".`,
  )
}

/** A client id identifies nothing, so an odd one is mended and not refused. */
export function sanitize(text: string): string {
  return text.slice(0, LABEL_MAX_CHARACTERS).replace(/[\p{Cc}\p{Cs}]/gu, '?')
}

export function newMemberId(prefix: string, random: Random): string {
  const bytes = new Uint8Array(16)
  random.fill(bytes)
  return `${sanitize(prefix)}-${toBase64Url(bytes)}`
}
