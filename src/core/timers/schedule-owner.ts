// A schedule ends with the user that wrote it. The rule needs only the schedule and the metadata, so it also holds for a schedule whose
// broker was down during the deletion, or that comes back from a backup.
//
// The schedule stores a *user stamp*: a point in the metadata at which its principal was a user. If that user is gone later, or was created
// after that point, the writer has been deleted. A principal from a certificate or a JWT has no user, and its schedules have no stamp.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { ClusterId, MetadataOffset } from '../../model/ids.ts'
import { userNameOf } from '../../model/login.ts'
import type { User } from '../../model/users.ts'
import {
  decodeSchedule,
  decodeUserStamp,
  encodeSchedule,
  type Timer,
  type UserStamp,
} from './stored-timer.ts'

/** The part of a metadata image that tells who is a user. */
export interface UsersImage {
  readonly clusterId: ClusterId | null
  readonly metadataOffset: MetadataOffset
  readonly users: ReadonlyMap<string, User>
}

/** null if the principal is no user in this image. */
export function userStampOf(principal: string, image: UsersImage): UserStamp | null {
  return userOf(principal, image) === undefined ? null : [image.clusterId!, image.metadataOffset]
}

export function isOfDeletedUser({ schedule }: Timer, image: UsersImage, cpu: ChecksumsAndCodecs): boolean {
  const stamp = schedule && decodeUserStamp(schedule.definition, cpu)
  if (!stamp) return false
  const [clusterId, metadataOffset] = stamp
  const user = userOf(decodeSchedule(schedule.definition, cpu).principal, image)
  // The restore of a cluster brings the users before the timers, but the offsets of the original cluster mean nothing here.
  if (clusterId !== image.clusterId) return user === undefined
  if (image.metadataOffset < metadataOffset) return false
  return user === undefined || (user.createdAtOffset ?? 0) > metadataOffset
}

/** Stamps a schedule that has no stamp of this image's cluster. Returns the same object if there is nothing to change. */
export function withUserStamp(timer: Timer, image: UsersImage, cpu: ChecksumsAndCodecs): Timer {
  if (timer.schedule === undefined) return timer
  const stored = decodeUserStamp(timer.schedule.definition, cpu)
  if (stored?.[0] === image.clusterId) return timer
  const schedule = decodeSchedule(timer.schedule.definition, cpu)
  const stamp = userStampOf(schedule.principal, image)
  if (stamp === null && stored === null) return timer
  return { ...timer, schedule: { ...timer.schedule, definition: encodeSchedule(schedule, cpu, stamp) } }
}

function userOf(principal: string, { users }: UsersImage): User | undefined {
  return principal.startsWith('User:') ? users.get(userNameOf(principal)) : undefined
}
