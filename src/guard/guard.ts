// Authentication, authorization, quotas and audit, shared by both protocols and both roles.

import type { AuditLog } from './common/audit-log.ts'
import type { MetadataCache } from './common/known-metadata.ts'
import type { Authenticator } from './login/authenticator.ts'
import type { QuotaManager } from './quotas/quota-keeper.ts'
import type { Authorizer } from './rules/authorizer.ts'

/** One per node. Peers, which have proved the cluster secret, bypass it. */
export interface Guard {
  readonly metadata: MetadataCache
  readonly quotas: QuotaManager
  readonly audit: AuditLog
  readonly authenticator: Authenticator
  readonly authorizer: Authorizer
}
