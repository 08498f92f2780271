import { VltavaError } from '../../../model/errors.ts'
import type { DecisionContext } from '../decisions/decision.ts'

/** The active controller's `authorizer`, `super.users` and `allow.everyone.if.no.acl.found` settings. */
export interface AuthorizerConfig {
  readonly isOn: boolean
  readonly superUsers: Iterable<string>
  readonly allowsEveryoneIfNoAcl?: boolean
}

export interface AccessContext extends DecisionContext {
  readonly authorizer: AuthorizerConfig
}

export function checkLimit(noun: string, count: number, countMax: number): void {
  if (count <= countMax) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `A cluster holds at most ${countMax} ${noun}, and this change would make ${count}. Remove some first.`,
  )
}
