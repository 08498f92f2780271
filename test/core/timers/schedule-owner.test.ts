import { expect, it } from 'vitest'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { AccessDraft } from '../../../src/core/metadata/image-draft.ts'
import { isOfDeletedUser, type UsersImage, withUserStamp } from '../../../src/core/timers/schedules.ts'
import {
  decodeSchedule,
  decodeUserStamp,
  encodeSchedule,
  type Timer,
  type UserStamp,
} from '../../../src/core/timers/stored-timer.ts'
import type { ScramCredential } from '../../../src/model/users.ts'
import { cpu } from './timer-batches.ts'

const SCHEDULE = { cron: null, timeZone: null, everyMs: 1_000, skipIfLateMs: null, principal: 'User:ada' }

function stamped(stamp: UserStamp | null): Timer {
  const schedule = { doneUntilMs: 0, definition: encodeSchedule(SCHEDULE, cpu, stamp) }
  return {
    storedKey: new Uint8Array(23),
    dueMs: 0,
    partition: null,
    key: null,
    value: null,
    headers: [],
    schedule,
  }
}

/** @param createdAtOffset null without the user */
function image(metadataOffset: number, createdAtOffset: number | undefined | null): UsersImage {
  const users = createdAtOffset === null ? [] : [{ name: 'ada', credentials: [], createdAtOffset }]
  return { clusterId: 'here', metadataOffset, users: new Map(users.map((user) => [user.name, user])) }
}

it.each<[string, UserStamp | null, UsersImage, boolean]>([
  ['its user exists', ['here', 10], image(20, 10), false],
  ['its user is gone', ['here', 10], image(20, null), true],
  ['a later user has the name', ['here', 10], image(20, 11), true],
  ['the creation of its user is unknown', ['here', 10], image(20, undefined), false],
  ['the image is too old to have its user', ['here', 10], image(9, null), false],
  ['its principal never was a user', null, image(20, null), false],
  ['it came with its user from another cluster', ['there', 10], image(20, 15), false],
  ['it came without its user from another cluster', ['there', 99], image(20, null), true],
])('a schedule: %s -> ended is as the table says', (_, stamp, users, isEnded) => {
  expect(isOfDeletedUser(stamped(stamp), users, cpu)).toBe(isEnded)
})

it.each<[UserStamp | null, UsersImage, UserStamp | null]>([
  [null, image(20, 5), ['here', 20]],
  [null, image(20, null), null],
  [['here', 3], image(20, 5), ['here', 3]],
  [['there', 3], image(20, 5), ['here', 20]],
  [['there', 3], image(20, null), null],
])('the stamp %j is renewed only if it is not of this cluster', (stamp, users, expected) => {
  const { definition } = withUserStamp(stamped(stamp), users, cpu).schedule!
  expect([decodeUserStamp(definition, cpu), decodeSchedule(definition, cpu)]).toEqual([expected, SCHEDULE])
})

it('the creation of a user: a new password -> kept; a deletion in between -> renewed', () => {
  const keys = { salt: new Uint8Array(1), storedKey: new Uint8Array(1), serverKey: new Uint8Array(1) }
  const password: ScramCredential[] = [{ mechanism: 'SCRAM-SHA-256', iterations: 4096, ...keys }]
  const createdAt = (...changes: ScramCredential[][]): number | undefined => {
    const draft = new AccessDraft()
    for (const [createdAtOffset, credentials] of changes.entries())
      draft.apply({ type: 'user-changed', name: 'ada', credentials, createdAtOffset })
    return draft.finish(EMPTY_IMAGE).users.get('ada')?.createdAtOffset
  }
  expect([createdAt(password, password), createdAt(password, [], password)]).toEqual([0, 2])
})
