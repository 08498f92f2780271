import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { Decision, DecisionContext } from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'

/** The active controller's `authorizer` and `super.users` settings. */
export interface AuthorizerConfig {
  readonly isOn: boolean
  readonly superUsers: Iterable<string>
}

export interface AccessContext extends DecisionContext {
  readonly authorizer: AuthorizerConfig
}

export interface AccessChanged {
  readonly metadataOffset: MetadataOffset
}

export function accessDecision(
  { image, nextOffset }: DecisionContext,
  records: readonly MetadataRecord[],
): Decision<AccessChanged> {
  return { records, response: { metadataOffset: records.length === 0 ? image.metadataOffset : nextOffset } }
}

export function checkLimit(noun: string, count: number, countMax: number): void {
  if (count <= countMax) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `A cluster holds at most ${countMax} ${noun}, and this change would make ${count}. Remove some first.`,
  )
}
